/**
 * A node of `item_waits_test.ts`. Today and the releases since 0.6.0 run this same file.
 *
 * @module
 */

import type { ActorSystem, Workflow } from "../../../mod.ts";
import { pul, startSystem } from "./package.ts";

/** What `startNode` calls. */
export async function start(storagePath: string, seeds: string[]): Promise<PayoutHost> {
  const warnings: string[] = [];
  const logger = { ...pul.silentLogger, warn: (message: string) => void warnings.push(message) };
  return new PayoutHost(await startSystem({ seeds, logger }), storagePath, warnings);
}

/**
 * One node with a batch that asks for three payouts, and returns the approval that each has got.
 * The id of a run says whether its items go in parallel, and whether their waits have keys.
 */
export class PayoutHost {
  readonly system: ActorSystem;
  readonly #runs: Workflow<[], unknown[]>;
  readonly #warnings: string[];
  #isDown = false;

  constructor(system: ActorSystem, storagePath: string, warnings: string[]) {
    this.system = system;
    this.#warnings = warnings;
    this.#runs = pul.workflow("payouts", async (run) => {
      const isParallel = run.id === "parallel";
      const hasKeys = `${run.id}`.startsWith("keyed");
      const pay = async (key: string) => {
        await run.step("ask", () => {
          if (this.#isDown && key === "bob") throw new Error("the mail server is down");
        }, { key, attempts: 1 });
        await run.sleep("grace", { afterMs: 1 });
        const event = isParallel ? `approve:${key}` : "approve";
        const approval = await run.waitFor(event, hasKeys ? { key } : {});
        return await run.step("pay", () => approval, { key });
      };
      const payouts: Promise<unknown>[] = [];
      for (const key of ["ann", "bob", "cy"]) {
        payouts.push(pay(key));
        if (!isParallel) await Promise.allSettled(payouts);
      }
      await Promise.allSettled(payouts);
      return await Promise.all(payouts);
    }, { backend: "sqlite", storagePath, system, version: 1 });
  }

  /** Starts a run in which Ann and Cy are approved and Bob's request fails. Returns its error. */
  async fail(id: string): Promise<string> {
    this.#isDown = true;
    await this.#runs.at(id).start();
    // A run that cannot use its keys may have ended already.
    for (const key of ["ann", "cy"]) await this.approve(id, key).catch(() => {});
    const error = await this.#runs.at(id).result().catch(String);
    this.#isDown = false;
    return `${error}`;
  }

  async approve(id: string, key: string): Promise<void> {
    await this.#runs.at(id).send(id === "parallel" ? `approve:${key}` : "approve", key);
  }

  async retry(id: string): Promise<void> {
    await this.#runs.at(id).retry();
  }

  result(id: string): Promise<unknown[]> {
    return this.#runs.at(id).result();
  }

  async waitingFor(id: string): Promise<readonly string[]> {
    return (await this.#runs.at(id).status()).waitingFor;
  }

  /** Waits until this node knows that another one hosts the workflow too. */
  async awaitHost(nodeId: string): Promise<void> {
    await this.system.resolve("system/entities/workflow-payouts", { nodeId, timeoutMs: 60_000 });
  }

  nodeId(): string {
    return this.system.nodeId;
  }

  hasWarned(): boolean {
    return this.#warnings.some((message) => message.includes("by their count"));
  }

  leave(): Promise<void> {
    return this.system.shutdown();
  }
}
