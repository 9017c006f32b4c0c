/** A batch that only `onlyItem` can repair without charging anybody twice. */

import type * as pul from "../../mod.ts";

/** Ann's charge fails until Bob's has succeeded, and her failure is noted under her key. */
export class NotedBatch {
  readonly charged: string[] = [];

  readonly body = async (run: pul.WorkflowContext): Promise<void> => {
    for (const key of ["ann", "bob"]) {
      await run.step("charge", () => this.#charge(key), { key, attempts: 1 })
        .catch(() => run.step("note", () => {}, { key }));
    }
  };

  #charge(key: string): void {
    if (key === "ann" && this.charged.length === 0) throw new Error("the bank is down");
    this.charged.push(key);
  }
}
