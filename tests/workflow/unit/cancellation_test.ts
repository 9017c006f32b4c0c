import assert from "node:assert/strict";
import { abortsSignal } from "../../../lib/services/workflow/execution/cancellation.ts";
import { test } from "../../harness.ts";

const cancelIndex = 5;
const CASES = [
  ["an entry that the cancel has ended", { kind: "cancelled", index: 6 }, 2, true],
  ["the last step that outlasts the cancel", { kind: "done", index: 6 }, 0, true],
  ["the last step that fails after the cancel", { kind: "failed", index: 6 }, 0, true],
  ["one of two steps that outlast the cancel", { kind: "done", index: 6 }, 1, false],
  ["a replayed step that ended before the cancel", { kind: "done", index: 4 }, 0, false],
] as const;

for (const [what, end, stillPending, expected] of CASES) {
  test(`run.signal ${expected ? "aborts" : "does not abort"} with ${what}`, () => {
    assert.equal(abortsSignal({ ...end, at: 0 }, { cancelIndex, stillPending }), expected);
  });
}
