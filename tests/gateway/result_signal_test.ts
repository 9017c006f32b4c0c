/** Waits for the result of a run at a SIGTERM, in a real process. */

import assert from "node:assert/strict";
import { ChildProcess, runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { runtime, test } from "../harness.ts";

test("gateway: a SIGTERM ends and refuses waits for a result, and no other call", async () => {
  const statuses = Promise.withResolvers<string>();
  await using child = new ChildProcess({
    command: await runtimeCommand(runtime),
    script: new URL("result_signal_script.ts", import.meta.url),
    args: ["handled"],
    onLine: (line, stream) => stream === "stdout" && statuses.resolve(line),
  });
  assert.equal(await statuses.promise, "503 503 200");
  assert.equal(await child.ended, "with code 0");
});

test("gateway: a wait for a result does not catch a SIGTERM that the program leaves alone", async () => {
  await using child = new ChildProcess({
    command: await runtimeCommand(runtime),
    script: new URL("result_signal_script.ts", import.meta.url),
    onLine: () => {},
  });
  assert.equal(await child.ended, "by SIGTERM");
});
