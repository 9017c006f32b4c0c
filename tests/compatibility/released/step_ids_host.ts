/**
 * A node of `step_ids_test.ts`. Today and the releases since 0.6.0 run this same file.
 *
 * @module
 */

import type { ActorSystem, RetryOptions, Workflow } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

/** One request to the bank for Bob. */
export interface Charge {
  readonly run: string;
  readonly stepId: string;
  readonly isRepeat: boolean;
}

/** What `startNode` calls. */
export async function start(storagePath: string, seeds: string[]): Promise<BankHost> {
  const warnings: string[] = [];
  const logger = { ...pul.silentLogger, warn: (message: string) => void warnings.push(message) };
  return new BankHost(await startSystem({ seeds, logger }), storagePath, warnings);
}

/** One node with a batch of three customers. The bank's answers for Bob are always lost. */
export class BankHost {
  readonly system: ActorSystem;
  readonly #runs: Workflow<[], void>;
  readonly #warnings: string[];
  readonly #charges: Charge[] = [];

  constructor(system: ActorSystem, storagePath: string, warnings: string[]) {
    this.system = system;
    this.#warnings = warnings;
    this.#runs = pul.workflow("batch", async (run) => {
      let failures = 0;
      for (const key of ["ann", "bob", "cy"]) {
        await run.step("read", () => {});
        await run.step("charge", ({ stepId, isRepeat }) => {
          if (key !== "bob") return;
          this.#charges.push({ run: `${run.id}`, stepId, isRepeat });
          throw new Error("the answer was lost");
        }, { key, attempts: 1 }).catch(() => failures++);
      }
      if (failures > 0) throw new Error("a charge has failed");
    }, { backend: "sqlite", storagePath, system, version: 1 });
  }

  /** Hosts the workflow `"order"`, whose charge is always declined. */
  hostOrders(storagePath: string): void {
    pul.workflow("order", (run) =>
      run.step("charge", ({ stepId, isRepeat }) => {
        this.#charges.push({ run: `${run.id}`, stepId, isRepeat });
        throw new pul.PulsingBusinessError(402, "declined");
      }), { backend: "sqlite", storagePath, system: this.system, version: 1 });
  }

  /** Lets parents of an order fail, and repairs their children with `onlyItem`. */
  async repairOrders(storagePath: string, ids: string[]): Promise<void> {
    const shops = pul.workflow("shop", (run) =>
      run.child("order", pul.workflow("order"), {
        key: "bob",
      }), { backend: "sqlite", storagePath, system: this.system, version: 1 });
    for (const run of ids.map((id) => shops.at(id))) {
      await run.start();
      await run.result().catch(() => {});
      await run.retry({ from: "order#=bob", onlyItem: true });
      await run.result().catch(() => {});
    }
  }

  /** Starts a run, and waits until it has failed. */
  async fail(id: string): Promise<void> {
    await this.#runs.at(id).start();
    await this.#runs.at(id).result().catch(() => {});
  }

  /** Retries a run, and waits until it has failed again. */
  async retry(id: string, options: RetryOptions): Promise<void> {
    await this.#runs.at(id).retry(options);
    await this.#runs.at(id).result().catch(() => {});
  }

  async stateOf(id: string): Promise<string> {
    return (await this.#runs.at(id).status()).state;
  }

  /** Waits until this node knows that another one hosts the workflow too. */
  async awaitHost(nodeId: string, name = "batch"): Promise<void> {
    await this.system.resolve(`system/entities/workflow-${name}`, { nodeId, timeoutMs: 60_000 });
  }

  nodeId(): string {
    return this.system.nodeId;
  }

  takeCharges(): Charge[] {
    return this.#charges.splice(0);
  }

  hasWarnedOfIds(text = "new stepId"): boolean {
    return this.#warnings.some((message) => message.includes(text));
  }

  leave(): Promise<void> {
    return this.system.shutdown();
  }
}
