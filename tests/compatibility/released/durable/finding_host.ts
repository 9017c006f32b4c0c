/**
 * A node whose runs go where their argument says. Today and the releases run this same file.
 *
 * @module
 */

import type { ActorSystem, EntityKey, Workflow } from "../../../../mod.ts";
import { pul, startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";

/** What `startNode` calls. */
export async function start(storage: Storage): Promise<FindingHost> {
  return new FindingHost(await startSystem({ limits: { shutdownTimeoutMs: 60_000 } }), storage);
}

/** One node, and what tests let it do. */
export class FindingHost {
  readonly system: ActorSystem;
  readonly runs: Workflow<["done" | "failed"], void>;

  constructor(system: ActorSystem, storage: Storage) {
    this.system = system;
    this.runs = pul.workflow("fate", (_, fate: "done" | "failed") => {
      if (fate === "failed") throw new Error("no");
    }, { ...storage, system });
  }

  async end(ids: readonly EntityKey[], fate: "done" | "failed"): Promise<void> {
    await Promise.all(ids.map(async (id) => {
      await this.runs.at(id).start(fate);
      await this.runs.at(id).result().catch(() => {});
    }));
  }

  delete(id: EntityKey): Promise<void> {
    return this.runs.at(id).$delete();
  }

  leave(): Promise<void> {
    return this.system.shutdown();
  }
}
