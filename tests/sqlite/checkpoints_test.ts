/**
 * Checkpoints on a SQLite with the WAL-reset bug. Its race cannot be timed from outside, so these
 * tests pretend to have such a version, and check the rule that excludes the race.
 */

import assert from "node:assert/strict";
import { existsSync, rmSync, statSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import {
  checkpoint,
  guardCheckpoints,
  hasWalResetBug,
} from "../../lib/databases/sqlite/checkpoints.ts";
import { openSqliteStorage } from "../../lib/services/entity/storage/sqlite/storage.ts";
import { SqliteFiles } from "../../lib/services/queue/sqlite/files.ts";
import { openSqliteBucket } from "../../lib/services/queue/sqlite/storage.ts";
import { silentLogger, systemClock, systemRandom } from "../../mod.ts";
import { test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

const FAULTY = "3.43.2";
const LARGE = new Uint8Array(500_000);
const MAX_LOG_BYTES = 5_000_000;
const TABLE = "PRAGMA journal_mode = WAL; CREATE TABLE rows (n); INSERT INTO rows VALUES (1)";
const OPENING = {
  nodeId: "1".repeat(32),
  logger: silentLogger,
  clock: systemClock,
  backendOptions: {},
};

/** Gives SQLite another version, and calls `before` with each connection that begins a checkpoint. */
function pretend(version: string, before = (_database: DatabaseSync) => {}): Disposable {
  const { prepare } = DatabaseSync.prototype;
  DatabaseSync.prototype.prepare = function (text: string) {
    if (text.includes("wal_checkpoint")) before(this);
    return prepare.call(this, text.replace("sqlite_version()", `'${version}'`));
  };
  return { [Symbol.dispose]: () => void (DatabaseSync.prototype.prepare = prepare) };
}

/** Pretends to have a faulty version, and notes for each checkpoint whether it is safe. */
function watchCheckpoints(verdicts: Set<string>): Disposable {
  const watching = new DisposableStack();
  const readers = new Set<DatabaseSync>();
  const { exec } = DatabaseSync.prototype;
  DatabaseSync.prototype.exec = function (text: string) {
    if (text.includes("wal_checkpoint")) verdicts.add("unguarded");
    if (text === "BEGIN") readers.add(this);
    if (text === "ROLLBACK") readers.delete(this);
    return exec.call(this, text);
  };
  watching.defer(() => void (DatabaseSync.prototype.exec = exec));
  watching.use(pretend(FAULTY, (database) => {
    const pages = database.prepare("PRAGMA wal_autocheckpoint").get()!["wal_autocheckpoint"];
    verdicts.add(pages !== 0 ? "automatic" : readers.size === 1 ? "safe" : "unguarded");
  }));
  return watching;
}

const logBytes = (path: string) => statSync(`${path}-wal`).size;

test("hasWalResetBug knows the fixed version and its two backports", () => {
  const faulty = ["3.7.0", "3.44.5", "3.45.9", "3.49.1", "3.50.4", "3.51.2"];
  const fixed = ["3.44.6", "3.50.7", "3.50.10", "3.51.3", "3.53.2", "3.100.0", "4.0.0"];
  assert.deepEqual([...faulty, ...fixed].filter(hasWalResetBug), faulty);
});

test("a fixed SQLite gets no reader, and keeps its automatic checkpoints", async () => {
  await using folder = await temporaryFolder();
  using _version = pretend("3.51.3");
  using database = new DatabaseSync(`${folder.path}/a`);
  assert.equal(guardCheckpoints(database, `${folder.path}/a`), undefined);
  assert.equal(database.prepare("PRAGMA wal_autocheckpoint").get()!["wal_autocheckpoint"], 1_000);
});

for (const mode of ["PASSIVE", "TRUNCATE"] as const) {
  for (const state of ["copied", "not copied"]) {
    test(`a faulty SQLite's ${mode} checkpoint marks nothing after a reset of a log that was ${state}`, async () => {
      await using folder = await temporaryFolder();
      const path = `${folder.path}/a`;
      using database = new DatabaseSync(path);
      using rival = new DatabaseSync(path);
      rival.exec(TABLE);
      if (state === "copied") rival.exec("PRAGMA wal_checkpoint(PASSIVE)");
      const copy = rival.prepare("PRAGMA wal_checkpoint(PASSIVE)");
      const outcomes: string[] = [];
      using _version = pretend(FAULTY, () => {
        const before = Number(copy.get()!["log"]);
        rival.exec("INSERT INTO rows VALUES (2)");
        const { log, checkpointed } = copy.get()!;
        const isReset = Number(log) <= before;
        outcomes.push(!isReset ? "no reset" : checkpointed === 0 ? "nothing marked" : "both");
      });
      using _reader = guardCheckpoints(database, path);
      database.exec("SELECT * FROM rows");
      checkpoint(database, mode);
      assert.equal(outcomes[0], state === "copied" ? "nothing marked" : "no reset");
      assert.ok(!outcomes.includes("both"));
    });
  }
}

test("a faulty SQLite empties its log despite its own reader", async () => {
  await using folder = await temporaryFolder();
  using _version = pretend(FAULTY);
  const path = `${folder.path}/a`;
  using database = new DatabaseSync(path);
  database.exec(TABLE);
  using _reader = guardCheckpoints(database, path);
  assert.equal(database.prepare("PRAGMA busy_timeout").get()!["timeout"], 0); // or it would wait
  assert.ok(checkpoint(database, "TRUNCATE"));
  assert.equal(logBytes(path), 0);
});

test("on a faulty SQLite, entities guard each checkpoint, and keep their log short", async () => {
  await using folder = await temporaryFolder();
  const verdicts = new Set<string>();
  using _watching = watchCheckpoints(verdicts);
  const opening = { ...OPENING, random: systemRandom, name: "Box", storagePath: folder.path };
  const storage = await openSqliteStorage(opening);
  await using _closing = { [Symbol.asyncDispose]: async () => await storage.close() };
  const path = `${folder.path}/Box.sqlite`;
  for (let key = 0; key < 30; key++) {
    await storage.store(`${key}`, { bytes: LARGE, dueAt: undefined }, 0);
    assert.ok(logBytes(path) < MAX_LOG_BYTES);
  }
  await storage.delete!("0", 1);
  assert.equal(logBytes(path), 0);
  assert.deepEqual([...verdicts], ["safe"]);
});

test("on a faulty SQLite, a bucket guards each checkpoint, and keeps its log short", async () => {
  await using folder = await temporaryFolder();
  const verdicts = new Set<string>();
  using _watching = watchCheckpoints(verdicts);
  const path = `${folder.path}/q/bucket_0.sqlite`;
  {
    const storage = await openSqliteBucket({
      ...OPENING,
      queue: "q",
      bucketId: 0,
      isGone: () => false,
      storagePath: folder.path,
      durability: "flush",
    });
    await using _closing = { [Symbol.asyncDispose]: async () => await storage.close() };
    for (let batch = 0; batch < 30; batch++) {
      await storage.append({ count: 1, bytes: LARGE });
      assert.ok(logBytes(path) < MAX_LOG_BYTES);
    }
    await storage.upkeep!.trim(10);
  }
  assert.deepEqual([...verdicts], ["safe"]);
  assert.equal(existsSync(`${path}-wal`), false);
});

test("on a faulty SQLite, a bucket saves the commits of its deleted log", async () => {
  await using folder = await temporaryFolder();
  using _version = pretend(FAULTY);
  using files = new SqliteFiles(`${folder.path}/q/bucket_0`);
  files.database.exec(TABLE);
  assert.ok(files.lock());
  for (const ending of ["-wal", "-shm"]) rmSync(`${files.path}${ending}`);
  assert.equal(statSync(files.path).size, 4_096);
  files.rescue();
  assert.equal(statSync(files.path).size, 2 * 4_096);
}, { needs: ["deletion of open files"] });
