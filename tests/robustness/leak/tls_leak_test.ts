/** A thousand refused connections leave nothing behind on a node with a passphrase. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { ownRuntime, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { test } from "../../harness.ts";

/** Bytes of the heap that one of them may leave behind; a forgotten socket is eight thousand. */
const MAX_BYTES = 1_000;

test("1 000 refused TLS handshakes leave no socket, and the heap as it was", async () => {
  const { command, args } = await runtimeCommand(ownRuntime);
  const script = fileURLToPath(new URL("./tls_script.ts", import.meta.url));
  const { stdout } = await promisify(execFile)(command, [...args, script]);
  const left: Readonly<Record<string, number>> = JSON.parse(stdout);
  assert.equal(left.descriptors, 0, stdout);
  assert.ok(left.heapBytes! < MAX_BYTES, stdout);
}, { needs: ["/proc"] });
