/**
 * A node of `repairs.ts`. Today and the releases since 0.5.0 run this same file.
 *
 * @module
 */

import type { ActorSystem, RetryOptions, Workflow } from "../../../../mod.ts";
import { pul, startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";

/** What `startNode` calls. */
export async function start(options: { storage: Storage; seeds: string[] }): Promise<BatchHost> {
  return new BatchHost(await startSystem({ seeds: options.seeds }), options.storage);
}

/** One node with a batch that charges three customers, and reads a page before each. */
export class BatchHost {
  readonly system: ActorSystem;
  readonly #runs: Workflow<[], void>;
  readonly #charges: string[] = [];
  #isDown = false;

  constructor(system: ActorSystem, storage: Storage) {
    this.system = system;
    const Order = pul.workflow("order", async (run) => {
      await run.step("charge", () => this.#charges.push(`${run.id}`));
      await run.step("ship", () => this.#check(), { attempts: 1 });
    }, { ...storage, system, version: 1 });
    this.#runs = pul.workflow("batch", async (run) => {
      if (`${run.id}`.startsWith("parent")) return await run.child("order", Order);
      let failures = 0;
      for (const key of ["ann", "bob", "cy"]) {
        await run.step("read", () => {});
        await run.step("charge", () => {
          if (key === "bob") this.#check();
          this.#charges.push(`${run.id} ${key}`);
        }, { key, attempts: 1 }).catch(() => failures++);
      }
      if (failures > 0) throw new Error("a card was declined");
    }, { ...storage, system, version: 1 });
  }

  /** Lets runs fail, and forgets their charges. */
  async fail(ids: readonly string[]): Promise<void> {
    this.#isDown = true;
    await Promise.all(ids.map(async (id) => {
      await this.#runs.at(id).start();
      await this.#runs.at(id).result().catch(() => {});
    }));
    this.#isDown = false;
    this.#charges.length = 0;
  }

  /** Retries a run, and waits for its result. */
  async retry(id: string, options: RetryOptions): Promise<void> {
    await this.#runs.at(id).retry(options);
    await this.#runs.at(id).result();
  }

  /** Retries a run while the service is still down, and waits until it has failed again. */
  async retryInVain(id: string, options: RetryOptions): Promise<void> {
    this.#isDown = true;
    await this.#runs.at(id).retry(options);
    await this.#runs.at(id).result().catch(() => {});
    this.#isDown = false;
  }

  async stateOf(id: string): Promise<string> {
    return (await this.#runs.at(id).status()).state;
  }

  /** Waits until this node knows that another one hosts the workflows too. */
  async awaitHost(nodeId: string): Promise<void> {
    for (const name of ["order", "batch"]) {
      await this.system.resolve(`system/entities/workflow-${name}`, { nodeId, timeoutMs: 60_000 });
    }
  }

  nodeId(): string {
    return this.system.nodeId;
  }

  takeCharges(): string[] {
    return this.#charges.splice(0);
  }

  leave(): Promise<void> {
    return this.system.shutdown();
  }

  /** After a business error a repair takes a new `stepId`, so the run stays in format 4. */
  #check(): void {
    if (this.#isDown) throw new pul.PulsingBusinessError("down", "The service is down");
  }
}
