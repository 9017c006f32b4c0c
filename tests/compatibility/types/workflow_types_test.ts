/** What the types of workflows promise, checked at compile time. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { TestCluster } from "../../../lib/testing/mod.ts";
import { test } from "../../harness.ts";

type Equal<A, B> = (<T>() => T extends A ? 1 : 2) extends (<T>() => T extends B ? 1 : 2) ? true
  : false;

/** Compiles only when the types are the same. */
function same<A, B>(_isSame: Equal<A, B>): void {}

type WaitFor = pul.WorkflowContext["waitFor"];

test("waitFor has the type of its form with one name, unless it gets a list", async () => {
  same<Parameters<WaitFor>[0], string>(true);
  same<ReturnType<WaitFor>, Promise<unknown>>(true);
  await using cluster = await TestCluster.start(1, { storage: "memory" });
  const Waits = pul.workflow("waits", async (run) => {
    const forward = (...args: Parameters<WaitFor>) => run.waitFor<number>(...args);
    const forwarded = await forward("n");
    const untyped = await run.waitFor<number>(JSON.parse('"n"'));
    same<typeof untyped, number>(true);
    const listed = await run.waitFor(["n", "other"]);
    same<typeof listed, { name: "n" | "other"; value: unknown }>(true);
    return [forwarded, untyped, listed];
  }, { system: cluster.at(0).system });
  await Waits.at("r").start();
  for (const value of [1, 2, 3]) await Waits.at("r").send("n", value);
  assert.deepEqual(await Waits.at("r").result(), [1, 2, { name: "n", value: 3 }]);
});
