/** What differs between operating systems. */

import assert from "node:assert/strict";
import { existsSync, linkSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import process from "node:process";
import { DatabaseSync } from "node:sqlite";
import { safeName } from "../../lib/services/queue/bucket_name.ts";
import { SqliteFiles } from "../../lib/services/queue/sqlite/files.ts";
import { sqliteFailure } from "../../lib/databases/sqlite/errors.ts";
import { identityOf, storedName } from "../../lib/databases/sqlite/files.ts";
import { inTransaction } from "../../lib/databases/sqlite/connection.ts";
import { skip, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

const DEVICES = ["con", "aux", "nul", "prn", "com1", "lpt9", "Con.sqlite", safeName("NUL")];

test("sqliteFailure: the words in a path do not choose the diagnosis", () => {
  for (const path of ["/data/blocked", "/data/malformed"]) {
    const failure = sqliteFailure(path, new Error(`EACCES: permission denied, mkdir '${path}'`));
    assert.equal(failure.kind, "storage-failed");
    assert.match(failure.state, /may not be written or read/);
  }
});

test("storedName: on Windows no file is named like a device, and other names stay", async () => {
  await using folder = await temporaryFolder();
  for (const name of DEVICES) {
    assert.equal(storedName(`${folder.path}/new`, name, "win32"), `+${name}`);
    assert.equal(storedName(folder.path, name, "win32"), `+${name}`);
    assert.equal(storedName(folder.path, name, "linux"), name);
  }
  for (const name of ["console", "com10", "null.sqlite", "falcon", "con-1"]) {
    assert.equal(storedName(folder.path, name, "win32"), name);
  }
});

const KEPT = "storedName: what was stored under the name of a device is found there";
if (process.platform === "win32") skip(KEPT, "not every Windows can make such a folder");
else {
  test(KEPT, async () => {
    await using folder = await temporaryFolder();
    for (const name of DEVICES) {
      mkdirSync(`${folder.path}/${name}`);
      assert.equal(storedName(folder.path, name, "win32"), name);
    }
  });
}

test("identityOf: on Windows, two files with the same inode number are told apart", async () => {
  await using folder = await temporaryFolder();
  const identity = (name: string, system: string) => identityOf(`${folder.path}/${name}`, system);
  writeFileSync(`${folder.path}/a`, "");
  linkSync(`${folder.path}/a`, `${folder.path}/b`);
  assert.equal(identity("a", "linux"), identity("b", "linux"));
  assert.notEqual(identity("a", "win32"), identity("b", "win32"));
  assert.equal(identity("a", "win32"), identity("./a", "win32"));
  assert.equal(identity("none", "win32"), undefined);
});

test("the advice for a file in use can be followed on this system", () => {
  assert.deepEqual(sqliteFailure("a", new Error("EBUSY: resource busy or locked, rm")), {
    kind: "storage-in-use",
    retryable: true,
    state: 'another program has "a" open, close it and try again',
  });
  const { state } = sqliteFailure("a", new Error("database is locked"));
  assert.match(state, process.platform === "win32" ? /"resmon"/ : /"fuser"/);
});

test("a failed transaction is undone and keeps its error, even if SQLite has ended it", () => {
  using database = new DatabaseSync(":memory:");
  database.exec("CREATE TABLE rows (n UNIQUE)");
  for (const onConflict of ["FAIL", "ROLLBACK"]) {
    const write = () => database.exec(`INSERT OR ${onConflict} INTO rows VALUES (1), (1)`);
    assert.throws(() => inTransaction(database, write), /UNIQUE/);
    assert.equal(database.prepare("SELECT * FROM rows").get(), undefined);
  }
});

test("a bucket is taken over even if its open lock file cannot be deleted", async () => {
  await using folder = await temporaryFolder();
  const stem = `${folder.path}/queue/bucket_0`;
  let isOpen = true;
  const removeAsWindows: typeof rmSync = (path, options) => {
    if (isOpen) throw new Error(`EBUSY: resource busy or locked, unlink '${path}'`);
    rmSync(path, options);
  };
  const open = () => new SqliteFiles(stem, removeAsWindows);
  const isFree = () => {
    using other = open();
    return other.lock();
  };
  let owner = open();
  assert.ok(owner.lock());
  for (let round = 0; round < 3; round++) {
    {
      using _frozen = owner;
      owner = open();
      assert.deepEqual([owner.lock(), owner.seizeLock()], [false, true]);
    }
    assert.equal(isFree(), false, "the end of the former owner frees nothing");
  }
  owner[Symbol.dispose]();
  assert.equal(isFree(), true);
  assert.equal(readdirSync(`${folder.path}/queue`).filter((name) => /lock/.test(name)).length, 4);
  isOpen = false;
  open().destroy();
  assert.equal(existsSync(`${folder.path}/queue`), false);
});
