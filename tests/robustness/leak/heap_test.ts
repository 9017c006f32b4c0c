/** Calls do not make the heap grow. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { ownRuntime, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { test } from "../../harness.ts";

/** Bytes a call may leave behind; one forgotten object would be at least sixteen. */
const MAX_SLOPE = 2;

/** Millions of calls only compute, so their time grows with the load of the machine. */
const TIME_MS = 600_000;

test("many calls of each kind leave the heap as it was", async () => {
  const { command, args } = await runtimeCommand(ownRuntime);
  const script = fileURLToPath(new URL("./heap_script.ts", import.meta.url));
  // It ends before the test does, so that it cannot fail the next one too.
  const { stdout } = await promisify(execFile)(command, [...args, script], { timeout: TIME_MS });
  const slopes: Readonly<Record<string, number>> = JSON.parse(stdout);
  assert.equal(Object.keys(slopes).length, 4, stdout);
  for (const [kind, bytes] of Object.entries(slopes)) {
    assert.ok(bytes < MAX_SLOPE, `${kind}: ${bytes} bytes for each call`);
  }
}, { timeoutMs: TIME_MS + 10_000 });
