/** A short test of a user must pass Deno's sanitizers, also while its storage is still opening. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { ownRuntime, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { test } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { freePort } from "../../transports/loopback.ts";

test("a shutdown while the code of the storage is being loaded leaves no timer", async () => {
  await using folder = await temporaryFolder();
  const nowhere = `127.0.0.1:${await freePort()}`;
  const { command, args } = await runtimeCommand(ownRuntime);
  const script = fileURLToPath(new URL("./early_shutdown_script.ts", import.meta.url));
  for (
    const storage of [`sqlite:${folder.path}`, `postgres://a@${nowhere}/b`, `nats://${nowhere}`]
  ) {
    const { stdout } = await promisify(execFile)(command, [...args, script, storage]);
    assert.equal(stdout, "0", `timers with ${storage}: ${stdout}`);
  }
});
