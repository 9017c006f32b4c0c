/** A short soak: a mixed cluster of processes under load and faults loses and doubles nothing. */

import assert from "node:assert/strict";
import { mixedTest } from "../../harness.ts";
import { repetitions } from "../../tools/test_length.ts";
import { soak } from "./soak.ts";
import { faultsOf, summary } from "./summary.ts";

const DURATION_MS = repetitions({ short: 10_000, long: 20_000 });
/** Without pauses, the soak takes all the processor time that it can get. */
const PAUSE_MS = repetitions({ short: 200, long: 5 });

mixedTest("a short soak: nothing is lost, handled twice or mixed up", async () => {
  const result = await soak({ durationMs: DURATION_MS, seed: 11, nodes: 4, pauseMs: PAUSE_MS });
  // deno-lint-ignore no-console -- the figures are what the test is for
  console.log(summary(result));
  assert.deepEqual(faultsOf(result), []);
  const { begun, answered, executed } = result.counts;
  // Every kind of work was done. How much of it depends on the machine.
  assert.equal(begun.size, 11);
  assert.ok(Math.min(answered, executed, result.items) > begun.size, summary(result));
  assert.ok(
    [...result.faults.values()].reduce((sum, count) => sum + count, 0) >= DURATION_MS / 10_000,
  );
  for (const { who, heap } of result.memory) assert.ok(heap.length > 1, who);
}, { needs: ["POSIX signals"] });
