/** The order in which a workflow gets its results needs a runtime that reports ticks. */

import assert from "node:assert/strict";
import { ownRuntime } from "../../lib/testing/processes/child_process.ts";
import { test } from "../harness.ts";
import { startScript } from "../tools/other_runtime.ts";

async function loggedErrors(...args: string[]): Promise<string[]> {
  const program = new URL("./silent_ticks_program.ts", import.meta.url);
  await using script = await startScript(ownRuntime, program, args);
  return JSON.parse(script.line);
}

test("a node with workflows logs one error if ticks are not reported, and otherwise none", async () => {
  const [silent, usual] = await Promise.all([loggedErrors("--silent"), loggedErrors()]);
  assert.deepEqual(silent.map((message) => message.includes("process.nextTick")), [true]);
  assert.deepEqual(usual, []);
});
