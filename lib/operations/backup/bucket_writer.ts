/**
 * Restores one bucket of a queue from a backup. Each record keeps its offset, but the workers and
 * readers of the original cluster lose their leases and claims.
 *
 * The bucket is empty, and nobody else has it open. The caller checks its head with `checkBucket`,
 * and then calls `begin`, adds the parts in the backup's order, and calls `finish`. The parts come
 * from a file with verified checksums. Their names and numbers are checked here, but the bytes of
 * records are copied as they are. After an error, the caller disposes the writer and clears the
 * bucket.
 */

import { MAX_BUCKETS } from "../../base/fixed_limits.ts";
import { isCount, isText } from "../../base/options.ts";
import { HEADER_BYTES, splitRecords } from "../../services/hosting/batch_format.ts";
import { GENERATION } from "../../services/queue/bucket/served_bucket.ts";
import { nameKeyOf } from "../../services/queue/bucket_name.ts";
import { isVolatile } from "../../services/queue/bucket_log.ts";
import type { BulkStorage } from "../../services/queue/storage_extensions.ts";
import { grantKeyOf } from "../../services/queue/group_offsets.ts";
import {
  type BucketState,
  checkRowsVersion,
  HAS_STATE,
} from "../../services/queue/state/bucket_state.ts";
import type { RecordBatch, StoredBatch, TableRow } from "../../services/queue/storage.ts";
import { storageError } from "../../services/queue/storage_error.ts";
import { type BucketHead, malformed } from "./backup_format.ts";

/**
 * Commits that describe the original storage. Under "$start", SQLite stores its oldest offset.
 * `GENERATION` tells a bucket from a removed one of the same name.
 */
const NOT_COPIED = ["$start", GENERATION];
/** The key of a row with a job's lease; see `group_rows.ts`. */
const LEASE_KEY = /^j\/[^/]*\/l\//;
/** The most records in one batch. PostgreSQL stores the count in 32 bits. */
const MAX_COUNT = 2 ** 31 - 1;

/** A bucket that a restore has opened. Disposing it closes it. */
export interface OpenedBucket extends AsyncDisposable {
  readonly storage: BulkStorage;
  /** The table with the state of the bucket's jobs, such as their leases and delays. */
  readonly state: BucketState;
  /** Called when everything is stored. */
  onFilled?(): Promise<void>;
}

/**
 * Checks the names and numbers of a bucket, before any of them becomes part of a path, and the
 * version of its jobs.
 */
export function checkBucket({ queue, bucketId, end, commits }: BucketHead): void {
  const isRight = isText(queue) && queue !== "" && isCount(bucketId) && bucketId < MAX_BUCKETS &&
    isCount(end) && commits.every(([name, value]) => isText(name) && isCount(value));
  if (!isRight) throw malformed("bucket");
  checkRowsVersion(new Map(commits).get(HAS_STATE) ?? 0, { queue, bucketId });
}

/** Fills an empty bucket. */
export class BucketWriter implements AsyncDisposable {
  readonly #head: BucketHead;
  readonly #opened: OpenedBucket;
  readonly #storage: BulkStorage;

  /** The writer closes the bucket. */
  constructor(head: BucketHead, opened: OpenedBucket) {
    this.#head = head;
    this.#opened = opened;
    this.#storage = opened.storage;
  }

  /**
   * Stores the bucket's commits. They come first, since buckets are listed by their commits, and a
   * failed restore clears only listed ones.
   */
  async begin(): Promise<void> {
    // A queue that is stored under a hash of its name keeps the full name in the name of a commit.
    const nameKey = nameKeyOf(this.#head.queue);
    if (nameKey !== undefined) await this.#storage.commit(nameKey, 1);
    for (const [name, value] of this.#head.commits) {
      if (NOT_COPIED.includes(name)) continue;
      // A group's grant is the fencing token of its latest reader (`groups/bucket_group.ts`). An
      // odd stored value makes the group wait for that reader, which the copy does not have.
      const isGrant = name.startsWith(grantKeyOf(""));
      await this.#storage.commit(name, isGrant ? value - value % 2 : value);
    }
  }

  /**
   * Appends batches at their offsets. A log cannot have a gap, so a gap drops all records before
   * it. A backup has a gap only where the original had deleted those records meanwhile.
   */
  async addBatches(batches: readonly StoredBatch[]): Promise<void> {
    const { maxBatchBytes = Infinity } = this.#storage;
    let waiting: RecordBatch[] = [];
    let next = this.#storage.end;
    for (const batch of batches) {
      const { offset, count, bytes } = batch;
      const isRight = isCount(offset) && offset >= next && isCount(count) && count > 0;
      if (!isRight || !(bytes instanceof Uint8Array)) throw malformed("batch");
      if (offset > next) {
        waiting = [];
        await this.#skipTo(offset);
      }
      waiting.push(...bytes.length > maxBatchBytes ? split(bytes, maxBatchBytes) : [batch]);
      next = offset + count;
    }
    await this.#append(waiting);
  }

  /** Stores rows of the state of the jobs. */
  async addRows(rows: readonly TableRow[]): Promise<void> {
    const table = await this.#opened.state.open();
    await table.write(new Map(rows.map(withoutLease)));
  }

  /** Resolves when the bucket is durable. */
  async finish(): Promise<void> {
    if (this.#head.end > this.#storage.end) await this.#skipTo(this.#head.end);
    await this.#opened.state.flush();
    await this.#storage.flush();
    await this.#opened.onFilled?.();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#opened[Symbol.asyncDispose]();
  }

  /**
   * Deletes all records, and makes the log continue at an offset. Only appends raise its end, so
   * this appends filler batches and trims them.
   */
  async #skipTo(offset: number): Promise<void> {
    const storage = this.#storage;
    while (storage.end < offset) {
      const count = Math.min(offset - storage.end, MAX_COUNT);
      await this.#append([{ count, bytes: new Uint8Array(HEADER_BYTES) }]);
    }
    // The backends "memory", "sqlite", "postgres" and "nats" all have `upkeep`.
    // `trim` may stop early; `start` tells how far it got.
    while ((storage.upkeep?.start() ?? offset) < offset) {
      const start = storage.upkeep?.start();
      await storage.upkeep?.trim(offset);
      if (storage.upkeep?.start() === start) throw cannotSkip(this.#head);
    }
  }

  async #append(batches: readonly RecordBatch[]): Promise<void> {
    const storage = this.#storage;
    if (storage.appendAll && batches.length > 0) return await storage.appendAll(batches);
    for (const batch of batches) {
      if (isVolatile(storage)) storage.adopt(batch); // unlike `append`, also if it is full
      else await storage.append(batch);
    }
  }
}

/** Makes a job's lease expire at once. As after a crash, the attempt counts. */
function withoutLease([key, value]: TableRow): TableRow {
  if (!isText(key) || !isText(value)) throw malformed("job");
  if (!LEASE_KEY.test(key)) return [key, value];
  return [key, JSON.stringify({ ...JSON.parse(value), leaseMs: 0 })];
}

/**
 * Splits a batch that is too large for the target. Each part gets a copy of the batch's header,
 * which has the time of the put.
 */
function split(bytes: Uint8Array, maxBytes: number): RecordBatch[] {
  const parts = [];
  let last = { from: HEADER_BYTES, to: HEADER_BYTES, count: 0 };
  for (const { length } of splitRecords(bytes.subarray(HEADER_BYTES))) {
    if (last.count > 0 && HEADER_BYTES + last.to + length - last.from > maxBytes) {
      parts.push(last);
      last = { from: last.to, to: last.to, count: 0 };
    }
    last.to += length;
    last.count++;
  }
  return [...parts, last].map(({ from, to, count }) => {
    const part = new Uint8Array(HEADER_BYTES + to - from);
    part.set(bytes.subarray(0, HEADER_BYTES));
    part.set(bytes.subarray(from, to), HEADER_BYTES);
    return { count, bytes: part };
  });
}

function cannotSkip(name: BucketHead): Error {
  const state = "its storage has no room to begin at the offset of the backup";
  return storageError("restore", name, { kind: "limit-exceeded", retryable: false, state });
}
