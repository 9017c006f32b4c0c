/**
 * The position of a reader in one bucket, with the records that it has fetched from there. Each
 * record is given out once and in order: `fetch` or `poll` gets batches, `prepare` decodes them,
 * and `take` gives them out.
 *
 * After a failover or a restore, the log may have lost records, and new ones get their offsets. The
 * cursor then goes back, so that it does not skip the new ones.
 */

import { PulsingRuntimeError } from "../../../base/errors.ts";
import { MAX_FETCHED_BYTES, MAX_FETCHED_RECORDS } from "../../../base/fixed_limits.ts";
import { runInBackground } from "../../hosting/run_outside_call.ts";
import { HEADER_BYTES, headerOf, readRecords } from "../../hosting/batch_format.ts";
import { ONE_BATCH } from "../batches.ts";
import { LASTING } from "../bucket_log.ts";
import type { BucketClient, FoundBucket } from "./bucket_client.ts";
import type { ReadLimits, StoredBatch } from "../storage.ts";
import { partitionPoint } from "../../../base/platform/partition_point.ts";

const FETCH_LIMITS: ReadLimits = { records: MAX_FETCHED_RECORDS, bytes: MAX_FETCHED_BYTES };

/** How to ask the bucket for records. */
export interface Fetch {
  /** Whether to wait for a record if there is none. */
  readonly wait: boolean;
  /** How long to look for the bucket, in milliseconds. */
  readonly timeoutMs: number;
  readonly signal?: AbortSignal;
}

/** Decoded records with consecutive offsets. */
interface Run {
  /** The offset of the first record. */
  readonly offset: number;
  readonly records: readonly unknown[];
}

/** Above this number of marks, every second one of the older half is forgotten. */
const MAX_MARKS = 64;

/** A batch that was fetched. */
interface Mark {
  readonly offset: number;
  readonly end: number;
  readonly header: Uint8Array;
}

/** A log that was opened again. */
interface ReopenedLog {
  readonly end: number;
  /** Where it ended when it was opened. */
  readonly openedEnd: number;
  /** Returns the batch that contains an offset, or else the next one. */
  batchAt(offset: number): Promise<StoredBatch | undefined>;
}

/** Reads one bucket in its order. */
export class BucketCursor {
  /** Called when records were fetched. {@link FilledCursors} sets it. */
  onFilled: (() => void) | undefined = undefined;
  /**
   * How many times {@link BucketCursor.rewind} was called. A commit compares it before and after,
   * to notice that its offset is outdated.
   */
  rewinds = 0;
  readonly #client: BucketClient;
  readonly #trail = new ReadTrail();
  /** The bucket for which the position is known to be valid. */
  #checked: FoundBucket | undefined = undefined;
  /** The offset of the next record to give out. */
  #offset: number;
  /** The offset behind the last fetched record. */
  #fetched: number;
  /** Counts the seeks: the answer to a fetch from before the last one is ignored. */
  #moves = 0;
  #logId: string | undefined = undefined;
  /** Fetched batches that are not decoded yet, and the offset of the next record to decode. */
  #batches: StoredBatch[] = [];
  #encoded: number;
  #runs: Run[] = [];
  /** The index of the next record in the first run. */
  #next = 0;
  /** How many records are decoded, but not given out. */
  #ready = 0;
  #available = 0;
  #polling: Promise<void> | undefined = undefined;

  constructor(client: BucketClient, offset = 0) {
    this.#client = client;
    this.#offset = offset;
    this.#fetched = offset;
    this.#encoded = offset;
  }

  get bucketId(): number {
    return this.#client.name.bucketId;
  }

  /** The offset of the next record to give out. */
  get offset(): number {
    return this.#offset;
  }

  /** How many records are fetched, but not given out. */
  get available(): number {
    return this.#available;
  }

  /** Continues with the record at an offset. */
  seek(offset: number): void {
    this.#trail.cut(offset);
    this.#moves++;
    this.#polling = undefined;
    this.#offset = offset;
    this.#fetched = offset;
    this.#encoded = offset;
    this.#batches = [];
    this.#runs = [];
    this.#next = 0;
    this.#ready = 0;
    this.#available = 0;
  }

  /**
   * Decodes the next records, so that {@link BucketCursor.take} cannot fail.
   *
   * @throws {PulsingRuntimeError} kind `"not-decodable"`: the next record is damaged, or contains
   * types that this program does not have. The cursor stays in front of it.
   */
  prepare(count: number): void {
    let [batch] = this.#batches;
    while (this.#ready < count && batch !== undefined && this.#decode(batch)) {
      [batch] = this.#batches;
    }
  }

  /** Gives out prepared records. Fewer than `count` if one of them cannot be decoded. */
  take(count: number): unknown[] {
    const taken: unknown[] = [];
    for (let [run] = this.#runs; run !== undefined && taken.length < count; [run] = this.#runs) {
      const { offset, records } = run;
      const end = Math.min(records.length, this.#next + count - taken.length);
      for (; this.#next < end; this.#next++) taken.push(records[this.#next]);
      this.#offset = offset + end;
      if (end < records.length) break;
      this.#runs.shift();
      this.#next = 0;
    }
    this.#ready -= taken.length;
    this.#available -= taken.length;
    return taken;
  }

  /** Fetches the records that the bucket has now. Calls at the same time share one request. */
  poll(options: Omit<Fetch, "wait">): Promise<void> {
    if (this.#polling !== undefined) return this.#polling;
    const fetch = () => this.fetch({ ...options, wait: false });
    const polling: Promise<void> = runInBackground(fetch).finally(() => {
      if (this.#polling === polling) this.#polling = undefined;
    });
    this.#polling = polling;
    return polling;
  }

  /**
   * Fetches the next records from the bucket. The bucket refuses a read whose `opening` is outdated
   * with "not-owner". The client then finds it anew, as another `FoundBucket`, so `follow` runs
   * before any record of a reopened log is accepted.
   */
  async fetch({ wait, timeoutMs, signal }: Fetch): Promise<void> {
    const { queue, bucketId } = this.#client.name;
    await this.#client.run({
      call: async (bucket) => {
        if (bucket !== this.#checked) await this.follow(bucket);
        const moves = this.#moves;
        const actor = signal === undefined ? bucket.actor : bucket.actor.$with({ signal });
        const batches = await actor.read(this.#fetched, FETCH_LIMITS, wait, bucket.opening);
        if (moves === this.#moves) this.#accept(batches);
      },
      operation: `read bucket ${bucketId} of queue "${queue}"`,
      timeoutMs,
      signal,
    });
  }

  /**
   * Checks the position at a bucket that was found anew. It starts over if the log is another one,
   * and goes back to where the log has lost records.
   */
  async follow(bucket: FoundBucket): Promise<void> {
    const { logId, actor, opening, end, openedEnd } = bucket;
    if (this.#logId !== undefined && this.#logId !== logId) this.seek(0);
    this.#logId = logId;
    const batchAt = async (offset: number) =>
      (await actor.read(offset, ONE_BATCH, false, opening))[0];
    // A log that outlives its node always has the id `LASTING`, even after it has lost records. So
    // compare it with the batches that were fetched.
    while (logId.startsWith(LASTING) && bucket !== this.#checked) {
      const moves = this.#moves;
      const lostFrom = await this.#trail.lostFrom({ end, openedEnd, batchAt });
      if (moves !== this.#moves) continue;
      // A rewind cuts the lost marks from the trail, so the next pass ends here.
      if (lostFrom === undefined) break;
      this.rewind(Math.min(lostFrom, this.#offset));
    }
    this.#checked = bucket;
  }

  /** Goes back to an offset, because the log has lost what came after it. */
  rewind(offset: number): void {
    this.rewinds++;
    this.seek(offset);
  }

  /** Adds fetched batches. Fetches at the same time may return the same ones, which are ignored. */
  #accept(batches: readonly StoredBatch[]): void {
    for (const batch of batches) {
      const end = batch.offset + batch.count;
      if (end <= this.#fetched) continue;
      this.#batches.push(batch);
      this.#trail.add(batch);
      this.#available += end - Math.max(batch.offset, this.#fetched);
      this.#fetched = end;
      this.onFilled?.();
    }
  }

  /**
   * Decodes a batch.
   *
   * @returns `false` if one of its records is damaged. The batch stays, and fails when that is
   * next.
   */
  #decode(batch: StoredBatch): boolean {
    const offset = Math.max(this.#encoded, batch.offset); // the bucket may have deleted records
    const records: unknown[] = [];
    let isWhole = false;
    try {
      // Skips the records before `offset`. If it throws, `records` has those before the bad one.
      readRecords(batch.bytes, HEADER_BYTES, offset - batch.offset, records);
      this.#batches.shift();
      isWhole = true;
    } catch (error) {
      if (this.#ready + records.length === 0) throw this.#undecodable(offset, error);
    }
    if (records.length > 0) this.#runs.push({ offset, records });
    this.#ready += records.length;
    this.#encoded = offset + records.length;
    return isWhole;
  }

  #undecodable(offset: number, cause: unknown): PulsingRuntimeError {
    const { queue, bucketId } = this.#client.name;
    return new PulsingRuntimeError(
      `Cannot decode record ${offset} of bucket ${bucketId} of queue "${queue}": ` +
        "it is damaged, has unknown types or a fromData has thrown, see the cause and mend that, " +
        `or skip it with setOffset(${offset + 1}, ${bucketId})`,
      { kind: "not-decodable", cause },
    );
  }
}

/**
 * Remembers some fetched batches as marks. When the bucket was opened again, the cursor goes back
 * to the end of the newest mark that the log still has. The marks are dense near the end, so a
 * small loss makes a reader repeat little or nothing.
 */
export class ReadTrail {
  #marks: Mark[] = [];

  add({ offset, count, bytes }: StoredBatch): void {
    const header = new Uint8Array(bytes.subarray(0, HEADER_BYTES));
    this.#marks.push({ offset, end: offset + count, header });
    if (this.#marks.length <= MAX_MARKS) return;
    this.#marks = this.#marks.filter((_, index) => index % 2 === 0 || index >= MAX_MARKS / 2);
  }

  /** Forgets the batches that end behind an offset. */
  cut(offset: number): void {
    this.#marks = this.#marks.filter(({ end }) => end <= offset);
  }

  /**
   * Returns the offset from which to read again; `undefined` if the log has all that was fetched.
   */
  async lostFrom(log: ReopenedLog): Promise<number | undefined> {
    let lost: Mark | undefined;
    for (const mark of this.#marks.toReversed()) {
      if (await isKept(mark, log)) return lost && mark.end;
      lost = mark;
    }
    return lost && Math.min(lost.offset, log.openedEnd);
  }
}

/** Compares the headers, as text. A batch that retention has deleted counts as kept. */
async function isKept({ offset, end, header }: Mark, log: ReopenedLog): Promise<boolean> {
  const batch = await log.batchAt(offset);
  if (batch === undefined) return end <= log.end;
  return batch.offset >= end ||
    batch.offset === offset && headerOf(batch.bytes) === headerOf(header);
}

/** What the index needs of a cursor. */
type Cursor = Pick<BucketCursor, "available" | "onFilled">;

/**
 * Finds the cursors that have fetched records, without looking at all of them. A cursor reports to
 * the newest index that has it.
 */
export class FilledCursors<C extends Cursor = BucketCursor> {
  readonly all: readonly C[];
  /** The indexes of the cursors that may have records, ascending. A search removes empty ones. */
  readonly #filled: number[];

  constructor(all: readonly C[]) {
    this.all = all;
    this.#filled = [...all.keys()];
    for (const [index, cursor] of all.entries()) cursor.onFilled = () => this.#add(index);
  }

  /** Whether they have at least this many records together. */
  have(count: number): boolean {
    for (let index = this.#from(0); index >= 0; index = this.#from(index + 1)) {
      count -= this.all[index]?.available ?? 0;
      if (count <= 0) return true;
    }
    return false;
  }

  /**
   * The index of the next cursor with records, from `first` on and wrapping around; -1 for none.
   */
  next(first: number): number {
    const index = this.#from(first);
    return index < 0 ? this.#from(0) : index;
  }

  /** The indexes of the next `most` cursors with records, in ascending order. */
  several(first: number, most: number): number[] {
    const found: number[] = [];
    for (let index = this.next(first); index >= 0 && index !== found[0];) {
      found.push(index);
      if (found.length === most) break;
      index = this.next(index + 1);
    }
    return found.sort((one, other) => one - other);
  }

  #add(index: number): void {
    const at = this.#placeOf(index);
    if (this.#filled[at] !== index) this.#filled.splice(at, 0, index);
  }

  /** The first index from `first` on whose cursor has records; -1 for none. */
  #from(first: number): number {
    const filled = this.#filled;
    const at = this.#placeOf(first);
    let end = at;
    while (end < filled.length && this.all[filled[end] ?? 0]?.available === 0) end++;
    if (end > at) filled.splice(at, end - at);
    return filled[at] ?? -1;
  }

  /** Where an index is in the list, or would be. */
  #placeOf(index: number): number {
    return partitionPoint(this.#filled, (filled) => filled < index);
  }
}
