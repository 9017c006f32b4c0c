/** The tests for backends whose storages have `upkeep`. */

import assert from "node:assert/strict";
import type { BucketStorage } from "../../../lib/services/queue/storage.ts";
import { test } from "../../harness.ts";
import { ALL, bytesOf, isNotOwner, Opener, type StoragePlace } from "./bucket_storage_contract.ts";

/** Appends three batches of ten records, and commits for two groups. */
async function filled(storage: BucketStorage): Promise<BucketStorage> {
  for (const seed of [0, 1, 2]) await storage.append({ count: 10, bytes: bytesOf(seed) });
  await storage.commit("g", 0);
  await storage.commit("h", 7);
  return storage;
}

const offsets = async (storage: BucketStorage) =>
  (await storage.read(0, ALL)).map(({ offset }) => offset);
const groups = ({ upkeep }: BucketStorage) =>
  [...upkeep!.commits()].filter(([name]) => name[0] !== "$").sort();

/** Registers the tests for one backend; the parameters are those of `bucketStorageContract`. */
export function storageUpkeepContract(
  name: string,
  make: () => StoragePlace | Promise<StoragePlace>,
  keeps: "records" | "nothing" = "records",
): void {
  test(`${name}: trim deletes whole batches, and forget deletes one name`, async () => {
    await using place = new Opener(await make());
    const storage = await filled(await place.open());
    for (
      const [offset, left] of [[9, [0, 10, 20]], [15, [10, 20]], [3, [10, 20]], [30, []]] as const
    ) {
      await storage.upkeep!.trim(offset);
      assert.deepEqual(await offsets(storage), left);
      assert.deepEqual([storage.upkeep!.start(), storage.end], [left[0] ?? 30, 30]);
    }
    assert.deepEqual(groups(storage), [["g", 0], ["h", 7]]);
    for (const name of ["h", "unknown"]) await storage.upkeep!.forget(name);
    assert.equal(await storage.committed("h"), 0);
    const next = keeps === "records" ? await place.open() : storage;
    await next.append({ count: 1, bytes: bytesOf(3) });
    assert.deepEqual([next.upkeep!.start(), await offsets(next), groups(next)], [30, [30], [[
      "g",
      0,
    ]]]);
  });

  if (keeps === "nothing") return;

  test(`${name}: only the owner deletes, and a destroyed bucket opens as a new one`, async () => {
    await using place = new Opener(await make());
    const neighbour = await filled(await place.open({ bucketId: 1 }));
    const former = await filled(await place.open());
    const owner = await place.open();
    await assert.rejects(async () => await former.upkeep!.trim(30), isNotOwner);
    await assert.rejects(async () => await former.upkeep!.forget("g"), isNotOwner);
    await assert.rejects(async () => await former.upkeep!.destroy(), isNotOwner);
    assert.deepEqual(await offsets(owner), [0, 10, 20]);
    await former.close();
    await owner.upkeep!.destroy();
    await owner.close();
    const fresh = await place.open();
    assert.deepEqual([fresh.upkeep!.start(), fresh.end, groups(fresh)], [0, 0, []]);
    assert.deepEqual(await offsets(neighbour), [0, 10, 20]);
  });
}
