/** The file `-writes`, on which released nodes rely, and which today's nodes do not read. */

import assert from "node:assert/strict";
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { WriteCounter } from "../../../../lib/services/entity/storage/sqlite/write_counter.ts";
import * as pul from "../../../../mod.ts";
import { test } from "../../../harness.ts";
import { temporaryFolder } from "../../../tools/temporary_folder.ts";

/** What one process has of a file. */
function open(path: string) {
  const database = new DatabaseSync(path);
  database.exec("PRAGMA synchronous = OFF; CREATE TABLE IF NOT EXISTS entities (key)");
  const counter = new WriteCounter(path);
  return {
    write: <R>(work: () => R) => counter.transaction(database, work),
    [Symbol.dispose]: () => (counter.close(), database.close()),
  };
}

/** The last transaction that has begun, and the last that has ended. */
function counted(path: string): number[] {
  const numbers = new Uint32Array(2);
  new Uint8Array(numbers.buffer).set(readFileSync(`${path}-writes`));
  return [...numbers];
}

test(
  "WriteCounter: the numbers differ before a write commits, also through a link to the file",
  async () => {
    await using folder = await temporaryFolder();
    const path = `${folder.path}/file`;
    using one = open(path);
    symlinkSync(path, `${folder.path}/link`);
    using other = open(`${folder.path}/link`);
    for (const [before, writer] of [one, other, one].entries()) {
      assert.deepEqual(writer.write(() => counted(path)), [before + 1, 0]);
    }
  },
  { needs: ["symbolic links"] },
);

test("WriteCounter: a number lasts until another process begins one, which it may end late", async () => {
  await using folder = await temporaryFolder();
  const path = `${folder.path}/file`;
  using one = open(path);
  const countedInWrite = () => one.write(() => counted(path));
  const setCounted = (...numbers: number[]) =>
    writeFileSync(`${path}-writes`, new Uint8Array(Uint32Array.from(numbers).buffer));
  assert.deepEqual([countedInWrite(), countedInWrite()], [[1, 0], [1, 0]]);
  setCounted(2, 0);
  assert.deepEqual(countedInWrite(), [3, 0]);
  setCounted(4, 4);
  assert.deepEqual(countedInWrite(), [5, 4]);
});

test("an awake entity notices that another program has deleted its row", async () => {
  await using folder = await temporaryFolder();
  await using system = await pul.actorSystem({ logger: pul.silentLogger });
  class Counter {
    state = { count: 0 };
    add(step: number) {
      return this.state.count += step;
    }
  }
  const options = { system, backend: "sqlite", storagePath: folder.path } as const;
  const counter = pul.entity(Counter, options).at("a");
  assert.deepEqual([await counter.add(1), await counter.add(0)], [1, 1]);
  const shell = new DatabaseSync(`${folder.path}/Counter.sqlite`);
  shell.exec("DELETE FROM entities");
  shell.close();
  assert.equal(await counter.add(0), 0);
});
