/** Calls do not make the heap grow. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { ownRuntime, runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { test } from "../harness.ts";

/** Bytes a call may leave behind; one forgotten object would be at least sixteen. */
const MAX_SLOPE = 2;

test("many calls of each kind leave the heap as it was", async () => {
  const { command, args } = await runtimeCommand(ownRuntime);
  const script = fileURLToPath(new URL("./heap_script.ts", import.meta.url));
  const { stdout } = await promisify(execFile)(command, [...args, script]);
  const slopes: Readonly<Record<string, number>> = JSON.parse(stdout);
  assert.equal(Object.keys(slopes).length, 4, stdout);
  for (const [kind, bytes] of Object.entries(slopes)) {
    assert.ok(bytes < MAX_SLOPE, `${kind}: ${bytes} bytes for each call`);
  }
});
