/** A storage that cannot be read is not shown as an empty one. */

import assert from "node:assert/strict";
import { DatabaseSync } from "node:sqlite";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { Tally } from "../system/storage_program.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { inThisProcess } from "./running_command.ts";

test("the list of entities fails with the error of a storage that cannot count its keys", async () => {
  await using folder = await temporaryFolder();
  const storage = `sqlite:${folder.path}`;
  await using system = await pul.actorSystem({
    addr: "127.0.0.1:0",
    storage,
    logger: pul.silentLogger,
  });
  await pul.entity(Tally, { system }).at("a").add();
  const file = new DatabaseSync(`${folder.path}/Tally.sqlite`);
  file.exec("PRAGMA busy_timeout = 10000; ALTER TABLE entities RENAME TO moved");
  file.close();

  const list = inThisProcess()(`entity --seed ${system.addr}`);
  assert.notEqual(await list.code, 0, list.stdout);
  assert.match(list.stdout + list.stderr, /no such table/);
});
