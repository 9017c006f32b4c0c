/** The backend "memory" passes the tests of all storages, but keeps nothing after a close. */

import assert from "node:assert/strict";
import type { BucketOpening } from "../../../lib/services/queue/storage.ts";
import { test } from "../../harness.ts";
import { openMemoryBucket } from "../../../lib/services/queue/memory_storage.ts";
import { bucketStorageContract, type StoragePlace } from "./bucket_storage_contract.ts";
import { storageUpkeepContract } from "./storage_upkeep_contract.ts";

const place = (): StoragePlace => ({
  backend: openMemoryBucket,
  opening: {},
  async [Symbol.asyncDispose]() {},
});

bucketStorageContract("memory", place, "nothing");
storageUpkeepContract("memory", place, "nothing");

test("memory: a small batch does not keep the buffer that it was a part of", async () => {
  const opening = { queue: "q", bucketId: 0, backendOptions: {} } as BucketOpening;
  const storage = await openMemoryBucket(opening);
  await storage.append({ count: 1, bytes: new Uint8Array(16_384).fill(7).subarray(100, 120) });
  const [batch] = await storage.read(0, { records: 1, bytes: 100 });
  assert.deepEqual(batch!.bytes, new Uint8Array(20).fill(7));
  assert.equal(batch!.bytes.buffer.byteLength, 20);
});
