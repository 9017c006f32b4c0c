/** Root makes no SQLite files that an app of another user cannot open. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, mkdirSync, readdirSync } from "node:fs";
import process from "node:process";
import { checkOwner } from "../../lib/cli/machine/storage_owner.ts";
import { ownRuntime } from "../../lib/testing/processes/child_process.ts";
import { backUpShop } from "../backup/shop.ts";
import { skip, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { asProgram, commandOn, inThisProcess } from "./running_command.ts";

const pulsing = inThisProcess();
const giveAway = (...args: string[]) => execFileSync("chown", ["65534", ...args]);

function asRoot(name: string, body: (folder: string) => Promise<void>): void {
  if (process.getuid?.() !== 0) return skip(name, "this process is not root");
  test(name, async () => {
    await using folder = await temporaryFolder();
    await body(folder.path);
  });
}

asRoot(
  "root may read the files of another user, but not make the first hold there",
  async (folder) => {
    await backUpShop(`sqlite:${folder}`);
    giveAway("-R", folder);
    const before = readdirSync(folder);
    assert.match(
      (await pulsing(`hold --storage sqlite:${folder}`).error(2)).message,
      /sudo -u '#65534'/,
    );
    for (const command of ["status", "resume"]) {
      await pulsing(`${command} --storage sqlite:${folder}`).values();
    }
    assert.deepEqual(readdirSync(folder), before);
    assert.match(
      `${await checkOwner({ backend: "sqlite", storagePath: folder }, "serve")}`,
      /sudo -u/,
    );
  },
);

asRoot(
  "root restores into a new or empty folder of another user with a warning",
  async (folder) => {
    const input = await backUpShop("memory");
    mkdirSync(`${folder}/empty`);
    giveAway("-R", folder);
    for (const name of ["new", "empty"]) {
      const restore = pulsing(`restore - --storage sqlite:${folder}/${name}`, { input });
      await restore.values();
      assert.match(restore.stderr, /Only root can use new files/);
      assert.ok(restore.stderr.includes(`chown -R 65534 '${folder}/${name}'`), restore.stderr);
    }
  },
);

asRoot(
  "root changes holds whose file exists, and those of its own app in any folder",
  async (folder) => {
    const input = await backUpShop("memory");
    for (const [name, ...flags] of [["own"], ["other", "-R"]]) {
      const stored = `--storage sqlite:${folder}/${name}`;
      await pulsing(`restore - ${stored}`, { input }).values();
      giveAway(...flags, `${folder}/${name}`);
      const storage = { backend: "sqlite", storagePath: `${folder}/${name}` } as const;
      assert.equal(await checkOwner(storage, "write"), undefined);
      assert.deepEqual(await pulsing(`resume ${stored}`).values(), [{ holds: [] }]);
    }
  },
);

asRoot("a restore into a folder that it may not write has changed nothing", async (folder) => {
  const input = await backUpShop("memory");
  giveAway(folder);
  chmodSync(folder, 0o755);
  // Without this capability, root has only the permissions of other users.
  const program = [
    "setpriv",
    "--bounding-set=-dac_override",
    ...await commandOn(ownRuntime),
  ] as const;
  const restore = asProgram(program, {})(`restore - --storage sqlite:${folder}`, { input });
  const { message, hint } = await restore.error(1);
  assert.match(message, /may not be written|cannot be made there/);
  assert.equal(hint, "Nothing has been changed.");
  assert.deepEqual(readdirSync(folder), []);
});
