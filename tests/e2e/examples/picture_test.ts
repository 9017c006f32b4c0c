/** The picture example loses a process, finishes, and the picture is right. */

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { mixedTest } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { runProgram } from "./program.ts";

const PICTURE = "examples/picture/main.ts";

mixedTest(
  "picture: a process is killed half way, and the picture is that of one process",
  async () => {
    await using folder = await temporaryFolder();
    const out = join(folder.path, "picture.png");
    const { code, output } = await runProgram(PICTURE, "--out", out, "--width", "800");
    assert.equal(code, 0, output);
    assert.match(output, /kill -9 node 2 \(bun\)/);
    assert.match(output, /same picture/);
    const png = await readFile(out);
    assert.deepEqual([png.toString("latin1", 1, 4), png.readUInt32BE(16)], ["PNG", 800]);
  },
);

mixedTest("picture: --no-kill lets all processes live", async () => {
  await using folder = await temporaryFolder();
  const out = join(folder.path, "picture.png");
  const { code, output } = await runProgram(PICTURE, "--out", out, "--width", "100", "--no-kill");
  assert.equal(code, 0, output);
  assert.doesNotMatch(output, /kill -9|is lost/);
});

mixedTest("picture: an unknown flag and an impossible width are told", async () => {
  for (const args of [["--no-such-flag"], ["--width", "wide"]]) {
    const { code, output } = await runProgram(PICTURE, ...args);
    assert.equal(code, 2, output);
    assert.match(output, /no-such-flag|--width wide/);
  }
});
