/** A short soak: a mixed cluster of processes under load and faults loses and doubles nothing. */

import assert from "node:assert/strict";
import { mixedTest } from "../harness.ts";
import { soak } from "./soak.ts";
import { faultsOf, summary } from "./summary.ts";

const DURATION_MS = 20_000;

mixedTest("a soak of 20 s: nothing is lost, handled twice or mixed up", async () => {
  const result = await soak({ durationMs: DURATION_MS, seed: 11, nodes: 4 });
  // deno-lint-ignore no-console -- the figures are what the test is for
  console.log(summary(result));
  assert.deepEqual(faultsOf(result), []);
  const { begun, answered, executed } = result.counts;
  for (const [what, count] of begun) assert.ok(count > 5, `${count} of ${what}`);
  assert.equal(begun.size, 11);
  assert.ok(answered > 1_000 && executed > 500 && result.items > 1_000, summary(result));
  assert.ok([...result.faults.values()].reduce((sum, count) => sum + count, 0) > 1);
  for (const { who, heap } of result.memory) assert.ok(heap.length > 1, who);
});
