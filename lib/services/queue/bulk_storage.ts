/** A storage that can append many batches in one round trip, as a restore needs. */

import type { BucketStorage, RecordBatch } from "./storage.ts";

/** This is no part of the contract of custom backends. */
export interface BulkStorage extends BucketStorage {
  /** Appends one or more batches, all of them or none. It ignores a size limit of the bucket. */
  appendAll?(batches: readonly RecordBatch[]): Promise<void>;
}
