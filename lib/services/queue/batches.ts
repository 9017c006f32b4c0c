/**
 * Walks the batches of a bucket's log, and searches for one.
 *
 * If the answer to a `put` is lost, the writer does not know whether its batch was stored. It sends
 * the batch again, and the bucket searches its log for the batch's header.
 */

import { isSameBatch } from "../hosting/batch_format.ts";
import type { BucketStorage, ReadLimits, StoredBatch } from "./storage.ts";

/** A storage, or the log that guards it. */
type BatchSource = Pick<BucketStorage, "end" | "read">;

/** How much is searched, or handed over to another node, at a time. */
export const PART_LIMITS: ReadLimits = { records: 65_536, bytes: 8_388_608 };

/** Reads no more than the first batch. */
export const ONE_BATCH: ReadLimits = { records: 1, bytes: 1 };

/** Yields the batches from the one that contains an offset on. */
export async function* batchesOf(
  source: BatchSource,
  from: number,
  limits: ReadLimits = PART_LIMITS,
): AsyncGenerator<StoredBatch, void> {
  for (let next = from; next < source.end;) {
    const batches = await source.read(next, limits);
    yield* batches;
    const last = batches.at(-1);
    if (last === undefined) return;
    next = last.offset + last.count;
  }
}

/** Looks for a batch that may be stored already, and returns its offset. */
export async function findBatch(
  source: BatchSource,
  bytes: Uint8Array,
  from: number,
): Promise<number | undefined> {
  for await (const batch of batchesOf(source, from)) {
    if (isSameBatch(batch.bytes, bytes)) return batch.offset;
  }
  return undefined;
}
