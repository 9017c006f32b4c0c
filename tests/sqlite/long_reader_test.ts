/** The upkeep of SQLite files while another program keeps a transaction open. */

import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { retryWhileLocked } from "../../lib/services/entity/storage/sqlite/session.ts";
import { openSqliteStorage } from "../../lib/services/entity/storage/sqlite/storage.ts";
import { openSqliteBucket } from "../../lib/services/queue/sqlite/storage.ts";
import { StrayCopies } from "../../lib/databases/sqlite/erasing.ts";
import { ManualClock } from "../../lib/testing/time/manual_clock.ts";
import { silentLogger, systemClock, systemRandom } from "../../mod.ts";
import { test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

const LARGE = new Uint8Array(500_000);
const SMALL = new Uint8Array(1);
const OPENING = { nodeId: "1".repeat(32), logger: silentLogger, backendOptions: {} };

function beginReading(path: string): DatabaseSync {
  const tool = new DatabaseSync(path, { readOnly: true });
  tool.exec("BEGIN; SELECT count(*) FROM sqlite_schema");
  return tool;
}

const logBytes = (path: string) => statSync(`${path}-wal`).size;

// Promise in reference/storage.md: Upkeep waits for backup tools
test("a queue is not rebuilt while another program reads it, and frees its log afterwards", async () => {
  await using folder = await temporaryFolder();
  const clock = new ManualClock();
  const storage = await openSqliteBucket({
    ...OPENING,
    queue: "q",
    bucketId: 0,
    isGone: () => false,
    storagePath: folder.path,
    durability: "flush",
    clock,
  });
  await using _closing = { [Symbol.asyncDispose]: async () => await storage.close() };
  for (const bytes of [SMALL, SMALL, SMALL, LARGE]) await storage.append({ count: 1, bytes });
  const path = `${folder.path}/q/bucket_0.sqlite`;
  using tool = beginReading(path);
  const before = logBytes(path);
  for (const offset of [1, 2, 3]) {
    await storage.upkeep!.trim(offset);
    for (const ms of [1_000, 40_000]) {
      await clock.advance(ms);
      assert.ok(logBytes(path) - before < LARGE.length);
    }
  }
  tool.exec("COMMIT");
  await clock.advance(2_000);
  assert.equal(logBytes(path), 0);
});

// Promise in reference/storage.md: Upkeep waits for backup tools
test("entities are not rebuilt while another program reads them, and only one delete waits", async () => {
  await using folder = await temporaryFolder();
  const clock = new ManualClock();
  clock.defer = (flush) => systemClock.defer(flush);
  const setTimer = clock.setTimer.bind(clock);
  let pauses = 0;
  clock.setTimer = (callback, ms) => {
    if (ms !== 1) return setTimer(callback, ms);
    pauses++;
    return systemClock.setTimer(callback, ms);
  };
  const opening = { ...OPENING, clock, random: systemRandom };
  const storage = await openSqliteStorage({ ...opening, name: "Box", storagePath: folder.path });
  await using _closing = { [Symbol.asyncDispose]: async () => await storage.close() };
  await storage.store("kept", { bytes: LARGE, dueAt: undefined }, 0);
  for (const key of "abc") await storage.store(key, { bytes: SMALL, dueAt: undefined }, 0);
  const path = `${folder.path}/Box.sqlite`;
  using tool = beginReading(path);
  const before = logBytes(path);
  for (const key of "abc") {
    pauses = 0;
    assert.equal(await storage.delete!(key, 1), true);
    assert.equal(pauses > 0, key === "a");
    await clock.advance(40_000);
  }
  assert.ok(logBytes(path) - before < LARGE.length);
  tool.exec("COMMIT");
  await clock.advance(2_000);
  assert.equal(logBytes(path), 0);
});

test("StrayCopies: if a reader arrives during a rebuild, only emptying the log is retried", async () => {
  const clock = new ManualClock();
  let isRead = false;
  let checkpoints = 0;
  let rebuilds = 0;
  const strays = new StrayCopies(clock, {
    emptyLog() {
      checkpoints++;
      return !isRead;
    },
    rebuild() {
      rebuilds++;
      isRead = true;
      return true;
    },
  });
  strays.after("delete");
  await clock.advance(60_000);
  assert.ok(checkpoints < 40, `${checkpoints} checkpoints`);
  isRead = false;
  checkpoints = 0;
  await clock.advance(60_000);
  assert.deepEqual({ checkpoints, rebuilds }, { checkpoints: 1, rebuilds: 1 });
});

test("retryWhileLocked: a lock that stays held is tried less often", async () => {
  const clock = new ManualClock();
  const opening = { ...OPENING, clock, random: systemRandom, name: "Box", storagePath: "unused" };
  let tries = 0;
  const stored = retryWhileLocked("store", opening, () => {
    tries++;
    if (clock.now() < 2_000) throw new Error("database is locked");
  });
  await clock.advance(2_010);
  await stored;
  assert.ok(tries > 1_000 && tries < 1_200, `${tries} tries`);
});
