/**
 * The node of 0.4.0 in `new_features.ts`. Its runs end where those of today use a new feature.
 *
 * @module
 */

import type { ActorSystem, RunState, Workflow } from "../../../../mod.ts";
import { eventually } from "../../../harness.ts";
import { pul, startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";

/** What `startNode` calls. */
export async function start(storage: Storage): Promise<OldHost> {
  return new OldHost(await startSystem(), storage);
}

/** One node, and what tests let it do. An id is the name of a feature, a slash and a number. */
export class OldHost {
  system: ActorSystem;
  readonly #storage: Storage;
  #runs: Workflow<[string], void>;

  constructor(system: ActorSystem, storage: Storage) {
    this.system = system;
    this.#storage = storage;
    this.#runs = this.#declare();
  }

  /** Brings runs past their first step, and sends each an event that it does not take yet. */
  async begin(ids: readonly string[]): Promise<void> {
    await Promise.all(ids.map(async (id) => {
      await this.#runs.at(id).start(id.split("/")[0]!);
      await this.#runs.at(id).send("early", "kept");
      await eventually(async () => await this.stateOf(id) === "waiting");
    }));
  }

  /** Waits until this node knows that another one hosts the workflow too. */
  async awaitHost(nodeId: string): Promise<void> {
    await this.system.resolve("system/entities/workflow-order", { nodeId, timeoutMs: 60_000 });
  }

  async stateOf(id: string): Promise<RunState> {
    return (await this.#runs.at(id).status({ lastSteps: 0 })).state;
  }

  /** Waits until the timer of a schedule has failed here, and then deletes it as the manual says. */
  async deleteSchedule(): Promise<void> {
    const host = (await this.system.resolve("system/entities/workflow-order")).asAny();
    const id = "$pulsing:schedule";
    await eventually(async () => (await host.inspect(id)).timers[0].failures > 0);
    await this.#runs.at(id).$delete();
    await eventually(async () => await host.inspect(id) === undefined);
  }

  leave(): Promise<void> {
    return this.system.shutdown();
  }

  /** Starts a new node on the same storage, as a rollback does. */
  async rejoin(): Promise<void> {
    this.system = await startSystem();
    this.#runs = this.#declare();
  }

  #declare(): Workflow<[string], void> {
    return pul.workflow("order", async (run, _feature: string) => {
      await run.step("charge", () => {});
      await run.waitFor("go");
    }, { ...this.#storage, system: this.system, version: 1 });
  }
}
