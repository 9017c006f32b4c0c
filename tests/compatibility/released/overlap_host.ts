/**
 * A node of `overlap_test.ts`. Today and the releases since 0.6.0 run this same file.
 *
 * @module
 */

import type { ActorSystem, Workflow } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

/** What `startNode` calls. Only today's nodes may be given an `overlap`. */
export async function start(
  storagePath: string,
  seeds: string[],
  option: { overlap?: "wait" },
): Promise<HookHost> {
  return new HookHost(await startSystem({ seeds, logger: pul.silentLogger }), storagePath, option);
}

/** One node whose runs all have one key, and wait for the event `"go"` after their first step. */
export class HookHost {
  readonly system: ActorSystem;
  readonly #runs: Workflow<[], void>;
  readonly #begun: unknown[] = [];

  constructor(system: ActorSystem, storagePath: string, option: { overlap?: "wait" }) {
    this.system = system;
    this.#runs = pul.workflow("hook", async (run) => {
      await run.step("begin", () => void this.#begun.push(run.id));
      await run.waitFor("go");
    }, { backend: "sqlite", storagePath, system, concurrency: { perKey: 1, ...option } });
  }

  start(id: string): Promise<boolean> {
    return this.#runs.at(id).start();
  }

  /** Lets a run end, and waits for that. */
  async finish(id: string): Promise<void> {
    await this.#runs.at(id).send("go");
    await this.#runs.at(id).result();
  }

  async stateOf(id: string): Promise<string> {
    return (await this.#runs.at(id).status()).state;
  }

  /** Waits until this node knows that another one hosts the workflow too. */
  async awaitHost(nodeId: string): Promise<void> {
    await this.system.resolve("system/entities/workflow-hook", { nodeId, timeoutMs: 60_000 });
  }

  nodeId(): string {
    return this.system.nodeId;
  }

  /** The runs that have begun on this node, in order. */
  begun(): unknown[] {
    return this.#begun;
  }

  leave(): Promise<void> {
    return this.system.shutdown();
  }
}
