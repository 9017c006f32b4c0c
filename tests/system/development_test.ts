/** Servers that their runtime starts again whenever their file has changed. */

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { ChildProcess, runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { eventually, runtime, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { freeAddress } from "../transports/loopback.ts";

const WATCHING = { deno: ["run", "--watch", "-A"], bun: ["--watch", "run"] };

test("a server under --watch listens again on its port after each change", async () => {
  await using folder = await temporaryFolder();
  const addr = await freeAddress();
  const file = join(folder.path, "server.ts");
  const write = (version: string) =>
    writeFile(
      file,
      `import * as pul from "${new URL("../../mod.ts", import.meta.url)}";
       const { addr } = await pul.init({ addr: "${addr}" });
       console.log("${version} on", addr);`,
    );
  await write("one");
  const { command } = await runtimeCommand(runtime);
  const lines: string[] = [];
  await using _server = new ChildProcess({
    command: { command, args: WATCHING[runtime] },
    script: pathToFileURL(file),
    onLine: (line) => void lines.push(line),
  });
  for (const version of ["one", "two", "three"]) {
    const isRunning = () => lines.includes(`${version} on ${addr}`);
    // Deno's watcher can miss a change that comes right after a restart.
    for (let writes = 0; writes < 4 && !isRunning(); writes++) {
      if (version !== "one") await write(version);
      await eventually(isRunning, { timeoutMs: 5_000 * 2 ** writes }).catch(() => {});
    }
    assert.ok(isRunning(), `no version ${version}: ${lines.join("\n")}`);
  }
});
