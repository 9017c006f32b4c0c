/**
 * The state of each job of one group at one bucket. It has no timers.
 *
 * Each step collects its changes, writes them at once, and only then changes what is in memory. So
 * an attempt is stored before its worker hears of it. Steps run within `BucketLog.use`.
 *
 * @module
 */

import { MAX_BUCKET_LEASES } from "../../fixed_limits.ts";
import {
  jobIdOf,
  type JobOutcome,
  type JobRecord,
  type LeasedJob,
  messageBytesOf,
  type TakeRequest,
} from "../job_messages.ts";
import { numberKey, textKey } from "../state/typed_rows.ts";
import type { ReadLimits } from "../storage.ts";
import { ONE_BATCH } from "../batch_scan.ts";
import {
  GroupRows,
  type Lease,
  type OpenJob,
  type Progress,
  progressRows,
  type Step,
} from "./group_rows.ts";
import { decideFate } from "./job_decision.ts";
import { type JobStore, writeState } from "./job_store.ts";
import { RecordCache } from "./record_cache.ts";

const READ_AHEAD: ReadLimits = { records: 64, bytes: 262_144 };

/** How many records one step looks at. Most of them may be delayed. */
const MAX_SCANNED = 1_024;

/** Gives out and ends the leases of a group. */
export class GroupLedger {
  readonly rows: GroupRows;
  readonly #store: JobStore;
  readonly #leases: Map<number, Lease>;
  /** Two windows, so that a retried job does not discard what was read ahead. */
  readonly #ahead: RecordCache;
  readonly #behind: RecordCache;
  #progress: Progress;
  #dueAt: number;

  constructor(store: JobStore, group: string) {
    const { table, storage } = store;
    this.#store = store;
    this.rows = new GroupRows(table, group);
    this.#leases = new Map(this.rows.leases.values(Infinity).map((lease) => [lease.offset, lease]));
    this.#ahead = new RecordCache(storage, READ_AHEAD);
    this.#behind = new RecordCache(storage, ONE_BATCH);
    const stored = progressRows(table).get(textKey(group)) ??
      { group, next: 0, pending: 0, dead: 0 };
    // A power failure may have taken the end of the log, but not of the state.
    this.#progress = { ...stored, next: Math.min(stored.next, storage.end) };
    this.#dueAt = this.#firstDueAt();
  }

  get progress(): Readonly<Progress> {
    return this.#progress;
  }

  /** The leases by their offsets. */
  get leases(): ReadonlyMap<number, Lease> {
    return this.#leases;
  }

  /** When the first pending job is due; `Infinity` if there is none. */
  get dueAt(): number {
    return this.#dueAt;
  }

  /** Whether it is worth asking for jobs. */
  get hasMore(): boolean {
    const { log, now } = this.#store;
    if (this.#leases.size >= MAX_BUCKET_LEASES) return false;
    return this.#progress.next < log.end || this.#dueAt <= now();
  }

  /** Gives out leases. A repeated request gets those that it got before. */
  async take(request: TakeRequest): Promise<LeasedJob[]> {
    const { holder, serial, attempts, leaseMs } = request;
    const jobs = await this.#takenBy(request);
    if (jobs.length === 0 && !this.hasMore) return jobs;
    const step = await this.begin();
    const limit = jobs.length > 0
      ? 0
      : Math.min(request.limit, MAX_BUCKET_LEASES - this.#leases.size);
    const leases: Lease[] = [];
    let bytes = 0;
    for await (const [{ offset, copy, attempt: used }, record] of this.#candidates(step, limit)) {
      bytes += messageBytesOf(record);
      if (jobs.length > 0 && bytes > this.#store.replyBytes) break;
      const attempt = used + 1;
      leases.push({
        offset,
        copy,
        attempt,
        jobId: record.jobId,
        holder,
        serial,
        attempts,
        leaseMs,
      });
      jobs.push({ ...record, attempt });
    }
    await this.finish(step, leases);
    return jobs;
  }

  /** Begins a step. It skips what was deleted, and what readers of the group have committed. */
  async begin(): Promise<Step> {
    const { storage, log } = this.#store;
    const committed = Math.min(await storage.committed(this.#progress.group), log.end);
    const next = Math.max(this.#progress.next, committed, log.start);
    return { changes: new Map(), progress: { ...this.#progress, next } };
  }

  /** Adds to a step what follows from the end of a lease. */
  async settle(step: Step, lease: Lease, outcome: JobOutcome): Promise<void> {
    const { offset, copy, jobId, attempt: attempts } = lease;
    const { labels, name } = this.#store;
    const now = this.#store.now();
    const fate = decideFate(lease, outcome, now);
    if (fate.kind === "pending") {
      return this.rows.addPending(step, { offset, copy, attempt: fate.attempt, dueAt: fate.dueAt });
    }
    if (jobId !== undefined) labels.release(step.changes, jobId, offset, now);
    if (fate.kind === "finished") return copy && this.rows.removeCopy(step, offset);
    const record = await this.#recordOf(lease);
    if (record === undefined) return;
    const row = { offset, jobId: jobIdOf(name.bucketId, record), putAt: record.putAt };
    this.rows.addDead(step, { ...row, error: fate.error, attempts, failedAt: now }, record.bytes);
  }

  /** Stores a step. It writes even if nothing has changed, which a former owner cannot do. */
  async finish(
    { changes, progress }: Step,
    begun: readonly Lease[] = [],
    ended: readonly Lease[] = [],
  ): Promise<void> {
    for (const lease of begun) this.rows.leases.set(changes, numberKey(lease.offset), lease);
    for (const { offset } of ended) this.rows.leases.delete(changes, numberKey(offset));
    progressRows(this.#store.table).set(changes, textKey(progress.group), progress);
    await writeState(this.#store, changes);
    for (const lease of begun) this.#leases.set(lease.offset, lease);
    for (const { offset } of ended) this.#leases.delete(offset);
    this.#progress = progress;
    this.#dueAt = this.#firstDueAt();
    await this.commit();
  }

  /** Commits the offset of the oldest unfinished job. That is all that readers know of jobs. */
  async commit(): Promise<void> {
    const { storage, log } = this.#store;
    const { group, next, pending } = this.#progress;
    const committed = await storage.committed(group);
    let [oldest = next] = pending === 0 ? [] : this.rows.pending.values(1, numberKey(committed));
    for (const offset of this.#leases.keys()) {
      if (offset >= committed && offset < oldest) oldest = offset;
    }
    if (oldest <= committed) return;
    await storage.commit(group, oldest);
    log.noteCommit(group, oldest);
  }

  async #takenBy({ holder, serial }: TakeRequest): Promise<LeasedJob[]> {
    const jobs: LeasedJob[] = [];
    for (const lease of this.#leases.values()) {
      if (lease.serial !== serial || lease.holder !== holder) continue;
      const record = await this.#recordOf(lease);
      if (record !== undefined) jobs.push({ ...record, attempt: lease.attempt });
    }
    return jobs;
  }

  /** Yields due jobs, then new ones. A job counts as taken when the loop goes on after it. */
  async *#candidates(step: Step, limit: number): AsyncGenerator<[OpenJob, JobRecord], void> {
    const { log, labels } = this.#store;
    const { progress } = step;
    const now = this.#store.now();
    const due = this.#dueAt > now ? [] : this.rows.due(now, limit);
    for (const job of due) {
      const record = await this.#recordOf(job);
      if (record !== undefined) yield [job, record];
      this.rows.removePending(step, job);
    }
    const end = Math.min(log.end, progress.next + MAX_SCANNED);
    for (let left = limit - due.length; left > 0 && progress.next < end;) {
      const record = await this.#ahead.from(progress.next);
      progress.next = record?.offset ?? log.end;
      if (record === undefined) return;
      const { offset } = record;
      const { dueAt = 0, jobId, traceparent } = labels.of(offset) ?? {};
      if (dueAt > now) this.rows.addPending(step, { offset, attempt: 0, dueAt });
      else {
        yield [{ offset, attempt: 0 }, { ...record, jobId, traceparent }];
        left--;
      }
      progress.next++;
    }
  }

  /** @returns `undefined` if retention has deleted the record. */
  async #recordOf({ offset, copy }: OpenJob): Promise<JobRecord | undefined> {
    if (copy !== undefined) return { ...copy, offset, bytes: this.rows.copyOf(offset) };
    const record = offset < this.#store.log.start ? undefined : await this.#behind.from(offset);
    if (record?.offset !== offset) return undefined;
    const { jobId, traceparent } = this.#store.labels.of(offset) ?? {};
    return { ...record, jobId, traceparent };
  }

  #firstDueAt(): number {
    if (this.#progress.pending === 0) return Infinity;
    return this.rows.byTime.values(1)[0]?.dueAt ?? Infinity;
  }
}
