import assert from "node:assert/strict";
import { statSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "../../../../lib/base/platform/clock.ts";
import { SqliteFiles } from "../../../../lib/services/queue/sqlite/files.ts";
import { test } from "../../../harness.ts";
import { temporaryFolder } from "../../../tools/temporary_folder.ts";

const OFF_LOOP = { needs: ["syncs on another thread"] } as const;
const COMMITS = 220;

/** The pages in the "-wal" file after commits of one page each, whose syncs seem to take a time. */
async function walPagesAfter(syncMs: number): Promise<number> {
  await using folder = await temporaryFolder();
  using files = new SqliteFiles(join(folder.path, "bucket_0"));
  files.database.exec("PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL");
  files.database.exec("CREATE TABLE counter (count); INSERT INTO counter VALUES (0)");
  let readings = 0;
  const clock = { ...systemClock, now: () => syncMs * readings++ };
  for (let commits = 0; commits < COMMITS; commits++) {
    files.database.exec("UPDATE counter SET count = count + 1");
    await files.logSync(clock).syncCommit();
  }
  assert.equal(files.database.prepare("SELECT count FROM counter").get()?.["count"], COMMITS);
  return statSync(`${files.path}-wal`).size / 4_096;
}

test("the write-ahead log stops growing early where syncs are quick", async () => {
  assert.ok(await walPagesAfter(0) < COMMITS / 2);
}, OFF_LOOP);

test("a slow disk gets no further checkpoints", async () => {
  assert.ok(await walPagesAfter(5) > COMMITS);
}, OFF_LOOP);
