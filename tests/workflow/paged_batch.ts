/** A batch whose repair needs `keep` or `repeat`. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";

/** The names of its steps without a key. A shell, a list or HTML could mangle them. */
export const PAGE = "read page, Ann's";
export const SUMMARY = 'mail "<b>summary</b>"';

/** The options that repair Ann's charge. */
export const REPAIR: pul.RetryOptions = { from: "charge#=ann", keep: [PAGE], repeat: [SUMMARY] };

/** Each page has one customer. Ann's charge fails until Bob's has succeeded. */
export class PagedBatch {
  /** The steps that have had their effect. */
  readonly effects: string[] = [];

  readonly body = async (run: pul.WorkflowContext): Promise<void> => {
    for (const customer of ["ann", "bob"]) {
      await run.step(PAGE, () => this.effects.push("page"));
      await run.item(customer).step("charge", () => this.#charge(customer), { attempts: 1 })
        .catch(() => {});
    }
    await run.step(SUMMARY, () => this.effects.push("summary"));
  };

  /** Declares the workflow `batch`, and finishes its run `r`. */
  async finish(system: pul.ActorSystem): Promise<pul.WorkflowRun> {
    const run = pul.workflow("batch", this.body, { system, backend: "memory" }).at("r");
    await run.start();
    await run.result();
    return run;
  }

  /** Waits for the run, and asserts that {@link REPAIR} has had its effects and no others. */
  async assertRepaired(run: pul.WorkflowRun): Promise<void> {
    await run.result();
    assert.deepEqual(this.effects, ["page", "page", "bob", "summary", "ann", "summary"]);
  }

  #charge(customer: string): void {
    assert.ok(customer === "bob" || this.effects.includes("bob"), "the bank is down");
    this.effects.push(customer);
  }
}

/**
 * Declares the workflow `order`. Its first shipment fails, and the run fails too once a wait
 * for `"noted"` has timed out. So its retry needs a choice for that wait. With the argument
 * `true`, the run leaves all that to a child, and wraps the child's error.
 */
export function declareNotedOrders(system: pul.ActorSystem): pul.Workflows<[isParent?: boolean]> {
  const tried = new Set<string>();
  const orders: pul.Workflows<[isParent?: boolean]> = pul.workflow(
    "order",
    async (run, isParent?: boolean) => {
      if (isParent) {
        return await run.child("part", orders).catch((cause) => {
          throw new AggregateError([new Error("a part has failed", { cause })]);
        });
      }
      const ship = () => assert.ok(tried.size === tried.add(`${run.id}`).size, "no van");
      return await run.step("ship", ship, { attempts: 1 }).catch(async (error) => {
        await run.waitFor("noted", { timeoutMs: 1 }).catch(() => {});
        throw error;
      });
    },
    { system, backend: "memory" },
  );
  return orders;
}
