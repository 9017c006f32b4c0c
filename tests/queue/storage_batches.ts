/** Batches that can be told by their offset, and what a log of them must be. */

import assert from "node:assert/strict";
import type { BucketStorage, RecordBatch } from "../../lib/services/queue/storage.ts";

const READ = { records: 10_000, bytes: 10_000_000 };

/** The batch that a writer puts at an offset: its sizes change, so that its writes are torn anywhere. */
export function batchAt(offset: number): RecordBatch {
  const count = 1 + offset % 7;
  const bytes = new Uint8Array(offset * 7_919 % 40_000);
  for (let index = 0; index < bytes.length; index += 97) bytes[index] = offset + index;
  return { count, bytes };
}

/** Fails unless a log is made of such batches without a gap, from an offset to its end. */
export async function expectWhole(storage: BucketStorage, from = 0): Promise<void> {
  let next = from;
  while (next < storage.end) {
    for (const batch of await storage.read(next, READ)) {
      assert.deepEqual(batch, { offset: next, ...batchAt(next) });
      next += batch.count;
    }
  }
  assert.equal(next, storage.end);
}
