/** What must hold for full streams, on one server and on three. */

import assert from "node:assert/strict";
import { commit, itemsOf, LIST, put, recordOf, remove, type Storages } from "./storages.ts";

/** Fills the records from two nodes at once, and then the items. Frees both. */
export async function fillAndFree(open: Storages["open"]): Promise<void> {
  const [one, other] = [await open({ maxBytes: 40_000 }), await open({ maxBytes: 40_000 })];
  const stored = new Map<string, number>();
  const fill = async (name: string, storage = one) => {
    for (let length = 1_000, n = 0; length >= 1; n++) {
      try {
        stored.set(name + n, await storage.store(name + n, recordOf(length), 0) ?? -1);
      } catch (error) {
        assert.match(`${error}`, /no room/);
        length >>= 1;
      }
    }
  };
  await Promise.all([fill("b"), fill("c"), fill("d", other)]);
  for (const [key, revision] of stored) assert.equal((await one.load(key))?.revision, revision);
  const [first, ...rest] = stored;
  assert.ok(await one.store(first![0], recordOf(1), first![1]));
  for (const [key, revision] of rest) assert.ok(await other.delete(key, revision));

  await commit(one, put("x", 1));
  let length = 0;
  await assert.rejects(async () => {
    for (; length < 100; length++) await commit(one, put(length, 1, 2_000));
  }, /no room/);
  const indexes = Array.from({ length }, (_, n) => `${n}:1`);
  assert.equal(await itemsOf(other, length), `${indexes.join(" ")} x:1`);
  await commit(one, { kind: "trim", collection: LIST, from: 0, to: length - 1 }, remove("x"));
  for (let n = 0; n < 6; n++) await commit(one, put(length + n, 2, 2_000));
  assert.equal(await itemsOf(other, length + 1), `${length - 1}:1 ${length}:2`);
}
