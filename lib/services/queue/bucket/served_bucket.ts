/**
 * What lives as long as a bucket's log is open on this node: its consumer groups, its jobs and its
 * retention. Each opening makes new ones, and calls `resume` before any client is served.
 *
 * This file does what involves several of them: it resumes from what is stored, deletes old
 * records, removes a group or the bucket, and collects the statistics.
 */

import type { QueueRetention } from "../../../base/contracts/queue_options.ts";
import type { ServiceHost } from "../../../actors/node/services/service_host.ts";
import type { BucketLog } from "../bucket_log.ts";
import type { BucketName } from "../bucket_name.ts";
import { committedOffsets, grantKeyOf, groupsIn } from "../group_offsets.ts";
import { BucketGroups } from "../groups/bucket_group.ts";
import { GroupShares } from "../groups/group_shares.ts";
import { BucketJobs } from "../jobs/bucket_jobs.ts";
import { Mutex } from "../../../base/platform/mutex.ts";
import { BucketIdleness, idleKeyOf, usedKeyOf } from "../upkeep/bucket_idleness.ts";
import type { Removal } from "../upkeep/queue_removal.ts";
import { retentionIn, startSweeper, storeRetention } from "../upkeep/sweeper.ts";
import type { NodeId } from "../../../base/address.ts";
import type { BucketStats, GroupStats, QueueWriter } from "../../../base/contracts/queues.ts";
import type { QueueFigures } from "../../../actors/node/node_report.ts";
import { endsWithin } from "../../../base/platform/clock.ts";
import { ONE_BATCH } from "../batches.ts";
import { putTimeOf } from "../../hosting/batch_format.ts";
import type { RequestHandler } from "../../../base/contracts/stored_requests.ts";
import { asError, isPulsingError } from "../../../base/errors.ts";
import { propertiesOf } from "../../../base/properties.ts";
import { lazyQueues } from "../../../actors/node/services/lazy_services.ts";

/** The metadata that distinguishes a bucket from a removed one of the same name. */
export const GENERATION = "$generation";

/** How long to wait for the storage. Stats matter most when the storage has problems. */
const STORAGE_MS = 1_000;

/** The statistics of a bucket, as its owner sends them. */
export interface StatsReply extends Omit<BucketStats, "groups"> {
  /** A list, since not every name of a group can be the key of an encoded object. */
  readonly groups: readonly (readonly [string, GroupStats])[];
  readonly retention: QueueRetention | undefined;
}

/** How long the put of one stored request may take. */
const TIMEOUT_MS = 10_000;

/** The parts of an open bucket. They end when its log is closed. */
export class ServedBucket {
  readonly name: BucketName;
  readonly log: BucketLog;
  readonly host: ServiceHost;
  readonly groups: BucketGroups;
  /** Divides the queue's buckets among the readers of each group. Only bucket 0 uses it. */
  readonly shares: GroupShares = new GroupShares();
  readonly jobs: BucketJobs;
  /** Knows whether the bucket and its groups are in use, and since when they are not. */
  readonly idleness: BucketIdleness;
  readonly onIdle: () => void | Promise<void>;
  readonly #retaining = new Mutex();
  #sweeper = new AbortController();
  #retention: QueueRetention | undefined = undefined;
  #generation: number | undefined = undefined;

  /** @param onIdle Called when the bucket has been idle for as long as its queue may be. */
  constructor(
    host: ServiceHost,
    name: BucketName,
    log: BucketLog,
    onIdle: ServedBucket["onIdle"],
  ) {
    this.host = host;
    this.name = name;
    this.log = log;
    this.onIdle = onIdle;
    this.groups = new BucketGroups({ bucketId: name.bucketId, log, host });
    this.jobs = new BucketJobs(name, log, host);
    this.idleness = new BucketIdleness(log);
    log.setUser({
      isUnused: () => !this.idleness.isActive() && !this.jobs.hasLeases,
      beforeFilesClose: () => this.jobs.keepCounts(),
    });
    const figures = host.addFigures(() => ({ queues: log.isOpen ? [figuresOf(this)] : [] }));
    const inMemory = host.addInMemory(() => (
      { records: log.isOpen && log.volatile !== undefined ? log.end - log.start : 0 }
    ));
    log.ended.addEventListener("abort", () => {
      inMemory[Symbol.dispose]();
      figures[Symbol.dispose]();
      this.jobs[Symbol.dispose]();
      this.#sweeper.abort();
    }, { once: true });
  }

  /** `undefined` if none was ever set. */
  get retention(): QueueRetention | undefined {
    return this.#retention;
  }

  /**
   * A random 32-bit integer for each time that the bucket was created, if its storage outlives
   * nodes and can delete.
   */
  get generation(): number | undefined {
    return this.#generation;
  }

  /** Reads the stored groups and jobs. The sweep of a closed bucket calls only this. */
  async load(): Promise<void> {
    await this.#rewindGroups();
    await this.jobs.resume();
    await this.groups.resume();
  }

  /** Loads what is stored, and starts the work in the background. */
  async resume(): Promise<void> {
    const { log } = this;
    await this.load();
    if (log.canDelete && log.volatile === undefined) {
      if (!log.commits.has(GENERATION)) await log.commit(GENERATION, this.host.random.next());
      this.#generation = log.commits.get(GENERATION);
    }
    this.#sweep();
    // Programs without a node can leave jobs in the database. Bucket 0 puts those into the queue.
    if (this.name.bucketId === 0) log.takeRequests(jobRequestHandler(this.host, this.name.queue));
  }

  /** Replaces the retention. */
  async retain(retention: QueueRetention): Promise<void> {
    // Throws "unsupported" if the storage cannot delete.
    this.log.upkeep("set the retention of");
    await this.#retaining.run(() => storeRetention(this.log, retention));
    this.#sweep();
  }

  /**
   * Deletes the records before an offset. `beforeTrim` takes the lock of the log itself, and
   * `afterTrim` needs it held.
   */
  async trim(offset: number): Promise<void> {
    await this.jobs.beforeTrim(offset);
    await this.log.use(async () => {
      const { start } = this.log;
      await this.log.upkeep("trim").trim(offset);
      this.jobs.afterTrim(start, this.log.start);
    });
    this.log.newCommits.notify();
    this.jobs.tidySoon();
  }

  /**
   * Removes a group, or the bucket; `false` if it is in use. It must also have been idle for
   * `idleMs`. With `isTrial`, this only says whether it could be removed. Removing the bucket
   * abandons its log, which the caller then closes.
   */
  async remove({ group, idleMs, isTrial }: Removal): Promise<boolean> {
    const { log, idleness, host: { clock } } = this;
    const upkeep = log.upkeep(group === undefined ? "remove" : "remove a group of");
    const isFree = () =>
      !idleness.isActive(group) &&
      (idleMs === 0 || idleness.idleMs(clock.wallTime(), group) >= idleMs);
    if (isTrial) return isFree();
    if (group === undefined) return await log.destroyIf(isFree);
    await this.groups.settled(group);
    return await log.use(async () => {
      if (!isFree()) return false;
      this.groups.forget(group);
      idleness.forget(group);
      await this.jobs.forget(group);
      // The commit under the group's own name is its offset. The others are its metadata.
      for (const name of [idleKeyOf(group), usedKeyOf(group), grantKeyOf(group), group]) {
        await upkeep.forget(name);
      }
      log.newCommits.notify();
      return true;
    });
  }

  /**
   * Moves groups back to the end of a log that has lost its last records, or they would skip new
   * ones.
   */
  async #rewindGroups(): Promise<void> {
    const { log } = this;
    if (log.volatile !== undefined) return;
    const ahead = committedOffsets(log.commits).filter(([, offset]) => offset > log.end);
    for (const [group] of ahead) await log.commit(group, log.end);
  }

  /**
   * Starts a sweeper, the loop that applies the stored retention at intervals, unless one is
   * running with the same rules.
   */
  #sweep(): void {
    const retention = retentionIn(this.log.commits);
    if (JSON.stringify(retention) === JSON.stringify(this.#retention) || this.log.ended.aborted) {
      return;
    }
    this.#retention = retention;
    this.#sweeper.abort();
    this.#sweeper = new AbortController();
    startSweeper(this, retention ?? {}, this.#sweeper.signal);
  }
}

/** The answer to `stats()`. */
export async function statsOf(bucket: ServedBucket, nodeId: NodeId): Promise<StatsReply> {
  if (bucket.log.areFilesClosed) await bucket.log.openFiles();
  const { log: { start, end, waiting, newCommits }, retention } = bucket;
  const synced = bucket.log.synced()?.catch(() => {}); // the calls that have written get the error
  const [groups] = await Promise.all([
    groupStatsOf(bucket),
    synced && endsWithin(bucket.host.clock, synced, STORAGE_MS),
  ]);
  return { nodeId, start, end, waiting: waiting + newCommits.waiting, retention, groups };
}

/** The figures for metrics, which do not wait for the storage. */
function figuresOf({ name, log, jobs }: ServedBucket): QueueFigures {
  const groups = [...groupsIn(log.commits)].map(([name, committed]) => {
    const { lag, running, delayed, dead } = jobs.backlog(name, committed);
    return { name, lag, running, delayed, failed: dead };
  });
  return { name: name.queue, buckets: 1, records: log.end - log.start, dropped: 0, groups };
}

/** The stats of all groups, by their names. */
async function groupStatsOf(bucket: ServedBucket): Promise<(readonly [string, GroupStats])[]> {
  const { log, jobs, idleness, host: { clock } } = bucket;
  return await Promise.all([...groupsIn(log.commits)].map(async ([group, committed]) => {
    const backlog = jobs.backlog(group, committed);
    let putAt: number | undefined;
    const readAge = async () => {
      const [batch] = await log.read(backlog.firstWaiting, ONE_BATCH);
      putAt = batch && putTimeOf(batch.bytes);
    };
    await endsWithin(clock, readAge().catch(() => {}), STORAGE_MS); // the group's readers get the error
    const { firstWaiting: _, delayedUntil: _until, dueSince, ...counts } = backlog;
    const since = Math.min(dueSince, putAt ?? Infinity);
    const oldestAgeMs = since === Infinity
      ? undefined
      : Math.max(0, Math.floor(clock.wallTime()) - since);
    return [group, { ...counts, oldestAgeMs, isActive: idleness.isActive(group) }] as const;
  }));
}

/**
 * Makes the handler of the jobs that programs without a node leave in the database of a queue. A
 * request's `target` is the job's id, so a request that is handled twice puts one job. The handler
 * returns the error of a job that can never be put, and throws any other error.
 */
function jobRequestHandler(host: ServiceHost, queue: string): RequestHandler {
  let opening: Promise<QueueWriter<object>> | undefined;
  return async ({ target, value }) => {
    // The writer is opened only for the first job, since a writer fixes the number of buckets, if
    // nobody has chosen it.
    opening ??= lazyQueues(() => host).write<object>(queue).catch((error) => {
      opening = undefined;
      throw error;
    });
    const writer = await opening;
    try {
      await writer.put(propertiesOf(value), { jobId: String(target), timeoutMs: TIMEOUT_MS });
      return undefined;
    } catch (error) {
      const isRefused = isPulsingError(error)
        ? !error.retryable && ["limit-exceeded", "not-encodable"].includes(error.kind)
        : error instanceof TypeError || error instanceof RangeError;
      if (isRefused) return asError(error);
      throw error;
    }
  };
}
