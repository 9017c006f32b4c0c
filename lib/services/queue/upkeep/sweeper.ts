/**
 * The retention of a queue, its rules for deleting old data: how a bucket stores them, and the
 * sweeps that apply them to it.
 *
 * A record may go as soon as one rule allows it: it is older than `maxAgeMs`, newer records fill
 * `maxBytes`, or all groups have committed it (`deleteConsumed`). A group or the queue goes when it
 * has been idle for `groupIdleMs` or `queueIdleMs`.
 *
 * The rules are in the bucket's metadata, one number for each. This is a stored format.
 */

import { effectOfFailedCall } from "../../../base/failed_calls.ts";
import type { QueueRetention } from "../../../base/contracts/queue_options.ts";
import { startInBackground } from "../../hosting/run_outside_call.ts";
import { NodeHolds } from "../../../actors/holds/node_holds.ts";
import type { ServiceHost } from "../../../actors/node/services/service_host.ts";
import { sleep } from "../../../base/platform/clock.ts";
import { onlyShowsBuckets } from "../backend_loading.ts";
import type { BucketLog } from "../bucket_log.ts";
import type { BucketName } from "../bucket_name.ts";
import { committedByAll, type GroupOffsets, groupsIn } from "../group_offsets.ts";
import type { BucketIdleness } from "./bucket_idleness.ts";
import type { Removal } from "./queue_removal.ts";
import { batchesOf } from "../batches.ts";
import { putTimeOf } from "../../hosting/batch_format.ts";
import type { ReadLimits, StoredBatch } from "../storage.ts";

/** The shortest interval between sweeps. */
const SHORTEST_MS = 50;
/** The longest interval with `maxBytes` or `deleteConsumed`, which any put or commit can affect. */
const SIZE_MS = 1_000;
/** The longest interval otherwise. */
const LONGEST_MS = 60_000;

/** The warning about a sweep that has failed. */
export const NOT_APPLIED = "the retention of a queue cannot be applied";

/** The bucket that is swept. */
export interface SweptBucket {
  readonly name: BucketName;
  readonly log: BucketLog;
  readonly idleness: BucketIdleness;
  readonly host: ServiceHost;
  /** Deletes batches up to an offset. It may stop early; `log.start` tells how far it got. */
  trim(offset: number): Promise<void>;
  /** Removes a group from this bucket; `false` if it is in use again. */
  remove(removal: Removal): Promise<boolean>;
  /** Called when the bucket has been idle for `queueIdleMs`. */
  onIdle(): void | Promise<void>;
}

/** Small, since puts wait during each read. */
const READ_LIMITS: ReadLimits = { records: 64, bytes: 262_144 };

/** How many batches one sweep reads for each rule. */
const MAX_READ = 1_024;

/** Sizes are noted in steps of this share of `maxBytes`. */
const SIZE_STEP = 1 / 64;

/** The metadata with the offset before which batches without a time have been seen. */
const UNDATED_END = "$undatedEnd";
/** The metadata with the time that counts as the put time of those batches. */
const UNDATED_AT = "$undatedAt";

/** The rules whose values are numbers. */
const RETENTION_LIMITS = ["maxAgeMs", "maxBytes", "groupIdleMs", "queueIdleMs"] as const;

const PREFIX = "$retention ";
/** Written last, and always: it also says that a retention was set. */
const CONSUMED = `${PREFIX}deleteConsumed`;

/** Deletes what a bucket has expired, each time it is run. */
export class Sweep {
  readonly #bucket: SweptBucket;
  readonly #retention: QueueRetention;
  readonly #signal: AbortSignal;
  readonly #expired: ExpiredRecords;
  /** The offset up to which all is deleted. It may be within a batch, which then stays. */
  #trimmed = 0;

  constructor(bucket: SweptBucket, retention: QueueRetention, signal: AbortSignal) {
    this.#bucket = bucket;
    this.#retention = retention;
    this.#signal = signal;
    this.#expired = new ExpiredRecords(bucket.log, retention);
  }

  /** Whether the last run has stopped its search for expired records early. */
  get isBehind(): boolean {
    return this.#expired.isBehind;
  }

  /** Returns whether the storage may have left some of the records for later. */
  async run(): Promise<boolean> {
    const { log, host: { clock } } = this.#bucket;
    const now = Math.floor(clock.wallTime());
    await removeIdle(this.#bucket, this.#retention, now);
    const end = await this.#expired.end(now);
    if (end <= Math.max(log.start, this.#trimmed) || this.#signal.aborted) return false;
    const { start } = log;
    await this.#bucket.trim(end);
    if (log.start === start) this.#trimmed = end;
    return log.start > start && log.start < end;
  }
}

/**
 * Sweeps until the signal aborts, except while an operator has put the queue on hold. A retention
 * without rules sets no timer, and neither does a system that only inspects a storage.
 */
export function startSweeper(
  bucket: SweptBucket,
  retention: QueueRetention,
  signal: AbortSignal,
): void {
  if (Object.keys(retention).length === 0 || onlyShowsBuckets(bucket.host)) return;
  const { name, host: { clock, logger } } = bucket;
  const sweep = new Sweep(bucket, retention, signal);
  const holds = bucket.host.service(NodeHolds);
  startInBackground(async () => {
    for (let isFailing = false; !signal.aborted;) {
      try {
        const isBehind = sweep.isBehind && !isFailing && !holds.holds(name);
        await sleep(clock, isBehind ? 0 : intervalOf(retention), signal);
        if (!holds.holds(name)) await sweep.run();
        isFailing = false;
      } catch (error) {
        if (signal.aborted) return;
        // Only the first failure warns, and not if it is one of a call, as when the bucket moves.
        const level = isFailing || effectOfFailedCall(error) !== undefined ? "debug" : "warn";
        logger[level](NOT_APPLIED, { ...name, error });
        isFailing = true;
      }
    }
  });
}

async function removeIdle(
  bucket: SweptBucket,
  retention: QueueRetention,
  now: number,
): Promise<void> {
  const { name, log, idleness, host: { logger } } = bucket;
  const { groupIdleMs = Infinity, queueIdleMs } = retention;
  for (const group of groupIdleMs === Infinity ? [] : groupsIn(log.commits).keys()) {
    await idleness.mark(now, group);
    if (idleness.idleMs(now, group) < groupIdleMs) continue;
    if (!await bucket.remove({ group, idleMs: groupIdleMs })) continue;
    if (name.bucketId === 0) logger.info("an idle group was removed", { queue: name.queue, group });
  }
  if (queueIdleMs === undefined) return;
  await idleness.mark(now);
  if (idleness.idleMs(now) >= queueIdleMs) await bucket.onIdle();
}

function intervalOf(retention: QueueRetention): number {
  const longest = retention.deleteConsumed || retention.maxBytes ? SIZE_MS : LONGEST_MS;
  return Math.max(SHORTEST_MS, Math.min(longest, intervalOfAges(retention)));
}

/**
 * The time between sweeps that the rules about ages need; `Infinity` if there are none. A sweep
 * then comes at most an eighth of the age too late.
 */
export function intervalOfAges(retention: QueueRetention): number {
  const { maxAgeMs = Infinity, groupIdleMs = Infinity, queueIdleMs = Infinity } = retention;
  return Math.min(maxAgeMs, groupIdleMs, queueIdleMs) / 8;
}

/** Finds the records that may be deleted, in one log under one retention. */
class ExpiredRecords {
  readonly #log: BucketLog;
  readonly #retention: QueueRetention;
  /** Consecutive parts of the log that were measured, the oldest first. */
  #parts: { end: number; bytes: number }[] = [];
  /** The offset behind the records that were found too old. A trim may have left some of them. */
  #oldEnd = 0;
  /** No further record is too old before this time. */
  #youngUntil = 0;
  #isBehind = false;

  constructor(log: BucketLog, retention: QueueRetention) {
    this.#log = log;
    this.#retention = retention;
  }

  /** Whether the last search stopped early. */
  get isBehind(): boolean {
    return this.#isBehind;
  }

  /** The offset up to which records may be deleted. */
  async end(now: number): Promise<number> {
    const { maxAgeMs, maxBytes, deleteConsumed } = this.#retention;
    this.#isBehind = false;
    return Math.max(
      maxAgeMs === undefined ? 0 : await this.#byAge(maxAgeMs, now),
      maxBytes === undefined ? 0 : await this.#bySize(maxBytes),
      // `committedByAll` is 0 if there is no group, or if one has readers but has never committed.
      deleteConsumed ? Math.min(this.#log.end, committedByAll(this.#log.commits)) : 0,
    );
  }

  async #byAge(maxAgeMs: number, now: number): Promise<number> {
    if (now < this.#youngUntil) return this.#oldEnd;
    for await (const { offset, count, bytes } of this.#batches(this.#log.start)) {
      this.#youngUntil = (putTimeOf(bytes) ?? await this.#firstSeen(offset, now)) + maxAgeMs;
      if (now < this.#youngUntil) break;
      this.#oldEnd = offset + count;
    }
    return this.#oldEnd;
  }

  /**
   * The time that counts as the put time of a batch whose header has none, as release 0.1.0 has
   * stored them before it had jobs: when a sweep first met such a batch.
   */
  async #firstSeen(offset: number, now: number): Promise<number> {
    const log = this.#log;
    // Metadata that was never written reads as 0.
    if (offset < await log.committed(UNDATED_END)) return await log.committed(UNDATED_AT);
    await log.commit(UNDATED_AT, now);
    await log.commit(UNDATED_END, log.end);
    return now;
  }

  async #bySize(maxBytes: number): Promise<number> {
    const { start } = this.#log;
    this.#parts = this.#parts.filter(({ end }) => end > start);
    const parts = this.#parts;
    for await (const { offset, count, bytes } of this.#batches(parts.at(-1)?.end ?? start)) {
      let last = parts.at(-1);
      if (last === undefined || last.bytes >= maxBytes * SIZE_STEP) {
        last = { end: 0, bytes: 0 };
        parts.push(last);
      }
      last.end = offset + count;
      last.bytes += bytes.length;
    }
    // A part goes only if the newer ones fill the limit, so one large batch does not empty the log.
    let kept = 0;
    for (const { end, bytes } of parts.toReversed()) {
      if (kept >= maxBytes) return end;
      kept += bytes;
    }
    return 0;
  }

  async *#batches(from: number): AsyncGenerator<StoredBatch, void> {
    let read = 0;
    for await (const batch of batchesOf(this.#log, from, READ_LIMITS)) {
      yield batch;
      read++;
      if (read < MAX_READ) continue;
      this.#isBehind = true;
      return;
    }
  }
}

/** The stored retention; `undefined` if none was ever set. */
export function retentionIn(commits: GroupOffsets): QueueRetention | undefined {
  if (!commits.has(CONSUMED)) return undefined;
  const limits = RETENTION_LIMITS.map((name) => [name, commits.get(PREFIX + name)]);
  return {
    ...Object.fromEntries(limits.filter(([, value]) => value)),
    ...(commits.get(CONSUMED) === 1 && { deleteConsumed: true }),
  };
}

/** Replaces the stored retention. Writes only what has changed. A limit of 0 stands for none. */
export async function storeRetention(log: BucketLog, retention: QueueRetention): Promise<void> {
  const { commits } = log;
  for (const name of RETENTION_LIMITS) {
    const value = retention[name] ?? 0;
    if ((commits.get(PREFIX + name) ?? 0) !== value) await log.commit(PREFIX + name, value);
  }
  const consumed = retention.deleteConsumed ? 1 : 0;
  if (commits.get(CONSUMED) !== consumed) await log.commit(CONSUMED, consumed);
}
