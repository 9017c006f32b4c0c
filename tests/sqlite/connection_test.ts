/** Files that go away between the check before a commit and its confirmation. */

import assert from "node:assert/strict";
import { copyFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import type { DatabaseSync } from "node:sqlite";
import { openGuarded } from "../../lib/databases/sqlite/connection.ts";
import { systemClock } from "../../mod.ts";
import { test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

const MISHAPS: Record<string, (file: string) => void> = {
  deleted: (file) => rmSync(file),
  replaced(file) {
    copyFileSync(file, `${file}.copy`);
    renameSync(`${file}.copy`, file);
  },
  "moved, and made anew"(file) {
    renameSync(file, `${file}.old`);
    writeFileSync(file, "");
  },
};

function setUp(database: DatabaseSync): void {
  database.exec("PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS rows (n)");
}

for (const [what, mishap] of Object.entries(MISHAPS)) {
  // Promise in reference/storage.md: A node detects deleted files
  test(`a commit is not confirmed if the database or its log was ${what}`, async () => {
    for (const ending of ["", "-wal"]) {
      await using folder = await temporaryFolder();
      const file = openGuarded(`${folder.path}/a`, setUp, systemClock);
      await using _closing = { [Symbol.asyncDispose]: async () => await file.close() };
      file.sql("INSERT INTO rows VALUES (1)").run();
      file.confirm();
      assert.equal(file.check(), undefined);
      mishap(`${folder.path}/a${ending}`);
      file.sql("INSERT INTO rows VALUES (2)").run();
      assert.throws(() => file.confirm());
    }
  }, { needs: ["deletion of open files"] });
}
