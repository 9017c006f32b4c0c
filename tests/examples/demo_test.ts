/** The demo does what the README says: it loses a process, finishes, and the picture is right. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { mixedTest } from "../harness.ts";
import { temporaryFolder } from "../temporary_folder.ts";

const DEMO = fileURLToPath(new URL("../../examples/demo/main.ts", import.meta.url));

/** Runs the demo on Deno, as its task does, whatever runtime the tests run on. */
async function demo(...args: string[]): Promise<{ code: number | null; output: string }> {
  const { command, args: before } = await runtimeCommand("deno");
  const child = spawn(command, [...before, DEMO, ...args], { stdio: ["ignore", "pipe", "pipe"] });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => output += text);
  }
  return await new Promise((resolve, reject) => {
    child.on("error", reject);
    child.on("close", (code) => resolve({ code, output }));
  });
}

mixedTest(
  "demo: a process is killed half way, and the picture is that of one process",
  async () => {
    await using folder = await temporaryFolder();
    const out = join(folder.path, "picture.png");
    const { code, output } = await demo("--out", out, "--width", "800");
    assert.equal(code, 0, output);
    assert.match(output, /kill -9 node 2 \(bun\)/);
    assert.match(output, /cluster: [\d.]+ s, one process: [\d.]+ s, same picture/);
    const png = await readFile(out);
    assert.deepEqual([png.toString("latin1", 1, 4), png.readUInt32BE(16)], ["PNG", 800]);
  },
);

mixedTest("demo: --no-kill lets all processes live", async () => {
  await using folder = await temporaryFolder();
  const out = join(folder.path, "picture.png");
  const { code, output } = await demo("--out", out, "--width", "100", "--no-kill");
  assert.equal(code, 0, output);
  assert.doesNotMatch(output, /kill -9|is lost/);
});

mixedTest("demo: an unknown flag and an impossible width are told", async () => {
  for (const args of [["--no-such-flag"], ["--width", "wide"]]) {
    const { code, output } = await demo(...args);
    assert.equal(code, 2, output);
    assert.match(output, /no-such-flag|--width wide/);
  }
});
