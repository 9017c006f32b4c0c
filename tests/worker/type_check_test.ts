/** Workers in a user's own `deno test`, which type-checks unless it is told not to. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdir, writeFile } from "node:fs/promises";
import process from "node:process";
import { pathToFileURL } from "node:url";
import { startUrl } from "../../transports/threads/start_url.ts";
import { runtime, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

const ILL_TYPED = `import { parentPort } from "node:worker_threads";
const answer: number = "started";
parentPort?.postMessage(answer);`;

if (runtime === "deno") {
  test("deno test does not type-check the package again when a thread starts", async () => {
    await using folder = await temporaryFolder();
    await mkdir(`${folder.path}/threads`);
    const entry = pathToFileURL(`${folder.path}/threads/worker_entry.ts`);
    await writeFile(entry, ILL_TYPED);
    await writeFile(
      `${folder.path}/user_test.js`,
      `import { once } from "node:events";
      import { Worker } from "node:worker_threads";
      Deno.test("starts a thread", async () => {
        const worker = new Worker(new URL(${JSON.stringify(startUrl(entry.href))}));
        await once(worker, "message");
        await worker.terminate();
      });`,
    );
    const options = { cwd: folder.path, encoding: "utf8", timeout: 120_000 } as const;
    const { status, stdout, stderr } = spawnSync(process.execPath, ["test", "-A"], options);
    assert.equal(status, 0, stdout + stderr);
  });
}
