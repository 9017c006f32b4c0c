/** Backups and exports go where their path leads. */

import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { lstatSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import { ownRuntime } from "../../lib/testing/processes/child_process.ts";
import * as pul from "../../mod.ts";
import { start } from "../backup/shop.ts";
import { test } from "../harness.ts";
import { Tally } from "../system/storage_program.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { commandOn, inThisProcess } from "./running_command.ts";

const pulsing = inThisProcess();
const run = promisify(execFile);

/** Stores one entity, and returns the flag for its storage. */
async function storeIn(folder: string): Promise<string> {
  await using system = await start(`sqlite:${folder}/data`);
  await pul.entity(Tally, { system, name: "Tally" }).at("a").add();
  return `--storage sqlite:${folder}/data`;
}

for (const command of ["backup", "entity Tally --export"]) {
  test(`${command} writes through a link, also to a file that does not exist yet`, async () => {
    await using folder = await temporaryFolder();
    const stored = await storeIn(folder.path);
    mkdirSync(`${folder.path}/disk`);
    writeFileSync(`${folder.path}/disk/old`, "earlier");
    for (const name of ["old", "new"]) {
      const link = `${folder.path}/${name}`;
      symlinkSync(`disk/${name}`, link);
      const [{ bytes }] = await pulsing(`${command} ${link} ${stored}`).values();
      assert.ok(lstatSync(link).isSymbolicLink());
      assert.equal(readFileSync(`${folder.path}/disk/${name}`).length, bytes);
    }
    symlinkSync("cycle", `${folder.path}/cycle`);
    const { message } = await pulsing(`${command} ${folder.path}/cycle ${stored}`).error(1);
    assert.match(message, /^Cannot write ".*cycle": /);
  }, { needs: ["symbolic links"] });

  test(`${command} feeds a named pipe, and fails on a full device`, async () => {
    await using folder = await temporaryFolder();
    const stored = await storeIn(folder.path);
    const pipe = `${folder.path}/pipe`;
    execFileSync("mkfifo", [pipe]);
    const reading = run("cat", [pipe], { encoding: "buffer", timeout: 60_000 });
    const [{ bytes }] = await pulsing(`${command} ${pipe} ${stored}`).values();
    assert.ok(lstatSync(pipe).isFIFO());
    assert.equal((await reading).stdout.length, bytes);
    assert.match((await pulsing(`${command} /dev/full ${stored}`).error(1)).hint, /incomplete/);
  }, { needs: ["/proc"] });
}

test("a backup to /dev/stdout has no report behind it", async () => {
  await using folder = await temporaryFolder();
  const stored = await storeIn(folder.path);
  const line = [...await commandOn(ownRuntime), "backup", "/dev/stdout", ...stored.split(" ")];
  const { stdout } = await run("sh", ["-c", '"$@" | cat', "sh", ...line], { encoding: "buffer" });
  await using copy = await start("memory");
  assert.equal((await copy.restore(stdout)).entities, 1);
}, { tier: "slow", needs: ["/proc"] });
