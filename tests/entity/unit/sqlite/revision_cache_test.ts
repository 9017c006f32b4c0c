import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { RevisionCache } from "../../../../lib/entity/sqlite/revision_cache.ts";
import { WriteCounter } from "../../../../lib/entity/sqlite/write_counter.ts";
import { ManualClock } from "../../../../lib/testing/time/manual_clock.ts";
import { test } from "../../../harness.ts";
import { temporaryFolder } from "../../../temporary_folder.ts";

/** What one process has of a file in which "a" begins with revision 1. */
function open(path: string) {
  const database = new DatabaseSync(path);
  database.exec(`PRAGMA synchronous = OFF; PRAGMA journal_mode = WAL;
    CREATE TABLE IF NOT EXISTS entities AS SELECT 'a' AS key, 1 AS revision`);
  const [counter, clock] = [new WriteCounter(path), new ManualClock()];
  const revisions = new RevisionCache(database, counter, clock);
  return {
    ...{ database, counter, clock },
    read: () => revisions.of("a"),
    raise: () => database.exec("UPDATE entities SET revision = revision + 1"),
    write: (work: () => void) => counter.transaction(database, work),
    [Symbol.dispose]: () => (counter.close(), database.close()),
  };
}

test(
  "RevisionCache: what is read during a write is not kept, also through a link to the file",
  async () => {
    await using folder = await temporaryFolder();
    using reader = open(`${folder.path}/file`);
    symlinkSync(`${folder.path}/file`, `${folder.path}/link`);
    using writer = open(`${folder.path}/link`);
    for (const before of [1, 2]) {
      assert.equal(reader.read(), before);
      writer.write(() => (writer.raise(), assert.equal(reader.read(), before)));
      assert.deepEqual([reader.read(), writer.read()], [before + 1, before + 1]);
    }
  },
  { needs: ["symbolic links"] },
);

test("RevisionCache: a commit is seen although its writer dies right after it", async () => {
  await using folder = await temporaryFolder();
  using reader = open(`${folder.path}/file`), writer = open(`${folder.path}/file`);
  const seen = [reader.read()];
  assert.throws(() =>
    writer.write(() => {
      writer.raise();
      seen.push(reader.read());
      writer.database.exec("COMMIT; BEGIN");
      throw new Error("killed");
    }), /killed/);
  assert.deepEqual([...seen, reader.read(), reader.counter.settled()], [1, 1, 2, undefined]);
  reader.write(reader.raise);
  assert.deepEqual([reader.read(), reader.counter.settled()], [3, 2]);
});

test("RevisionCache: the write of another program is seen after 100 ms", async () => {
  await using folder = await temporaryFolder();
  using reader = open(`${folder.path}/file`), shell = open(`${folder.path}/file`);
  reader.read();
  shell.raise();
  assert.equal(reader.read(), 1);
  await reader.clock.advance(100);
  assert.equal(reader.read(), 2);
});
