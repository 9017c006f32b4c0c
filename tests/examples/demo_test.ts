/** The demo does what the README says, and its checks notice when that is not so. */

import assert from "node:assert/strict";
import { checksOf, type Reading } from "../../examples/demo/checks.ts";
import type { Note } from "../../examples/demo/witness.ts";
import { mixedTest, test } from "../harness.ts";
import { runProgram } from "./program.ts";

mixedTest("demo: a process is killed in mid-answer, and every answer is complete", async () => {
  const { code, output } = await runProgram("examples/demo/main.ts");
  assert.equal(code, 0, output);
  assert.match(output, /kill -9 \d+: process \d was answering (\w+)[^]*\1's answer begins again/);
  assert.match(output, /✓ every run finished \(6 of 6\)/);
  assert.match(output, /✓ no finished step ran again \(18 steps, and [1-9]\d* interrupted/);
  assert.match(output, /✓ no token was lost or doubled/);
  assert.ok(!output.includes("\x1b"), "a pipe gets no control sequences");
}, { timeoutMs: 300_000 });

test("demo: each check fails for its own fault, and for no other", () => {
  const whole: Reading = {
    ...{ user: "ann", question: "", result: "ab" },
    ...{ expected: ["a", "b"], tokens: ["a", "b"], indexes: [0, 1] },
  };
  const cases: [Partial<Reading>, Note["event"][], number[]][] = [
    [{}, ["begun", "killed", "begun", "finished", "finished"], []],
    [{ result: "a" }, [], [0]],
    [{}, ["begun", "finished", "begun"], [1]],
    [{ tokens: ["a"] }, [], [2]],
    [{ tokens: ["a", "a", "b"] }, [], [2]],
    [{ tokens: ["b", "a"] }, [], [2]],
    [{ indexes: [0, 2] }, [], [2]],
  ];
  for (const [change, events, failing] of cases) {
    const notes = events.map((event) => ({ event, pid: 1, user: "ann", step: "plan" }));
    const checks = checksOf([{ ...whole, ...change }], notes);
    assert.deepEqual(checks.flatMap(({ faults }, at) => faults.length > 0 ? [at] : []), failing);
  }
});
