/**
 * The state of each job of one consumer group at one bucket. A pending job was delayed or given
 * back, and waits for a lease.
 *
 * ```text
 *   in the log ──► leased ──► finished
 *        │          ▲  │ └──► dead
 *        ▼          │  ▼       │
 *        └───────► pending ◄───┘ sent back
 * ```
 *
 * The states change in steps. A step is one atomic change: `begin` makes it, `take` and `settle`
 * add to it, and `finish` stores it with one write and only then changes what is in memory. So an
 * attempt is stored before its worker gets the job, and counts even if the bucket's node dies right
 * afterwards.
 *
 * The caller holds the lock on the bucket's storage, `BucketLog.use`, from `begin` to `finish`. It
 * also has the timers.
 *
 * `rows` reads only the table, so it does not show the changes of a step before `finish`. Its
 * `addPending` and `removePending` keep `progress.pending` of the step up to date, and list the job
 * in `postponed` or `resumed`.
 */

import { MAX_BUCKET_LEASES } from "../../../base/fixed_limits.ts";
import { isSetBack } from "../../hosting/clock_set_back.ts";
import {
  jobIdOf,
  type JobOutcome,
  type JobRecord,
  LEASE_LOST,
  type LeasedJob,
  messageBytesOf,
  type TakeRequest,
} from "../job_messages.ts";
import { type Changes, numberKey, textKey } from "../state/typed_rows.ts";
import type { ReadLimits } from "../storage.ts";
import { HEADER_BYTES, putTimeOf, splitRecords } from "../../hosting/batch_format.ts";
import { ONE_BATCH } from "../batches.ts";
import { canCommit } from "../storage_extensions.ts";
import {
  GroupRows,
  type Lease,
  type OpenJob,
  type PendingJob,
  type Progress,
  progressRows,
  type Step,
} from "./group_rows.ts";
import { type JobStore, writeState } from "./job_store.ts";
import { NEVER } from "./labels.ts";
import type { JobFailure } from "../../../base/contracts/jobs.ts";

const READ_AHEAD: ReadLimits = { records: 1_024, bytes: 262_144 };

/** How many records one step looks at. Most of them may be delayed. */
const MAX_SCANNED = 1_024;

/** Prefetching leaves this many leases to jobs that can begin at once. */
const SPARE_LEASES = MAX_BUCKET_LEASES / 2;

/** The state of a job after a lease. */
type JobFate =
  | { readonly kind: "finished" }
  /** `attempt` is the number of attempts that it has used. */
  | { readonly kind: "pending"; readonly attempt: number; readonly dueAt: number }
  | { readonly kind: "dead"; readonly error: JobFailure };

/** Gives out and ends the leases of a group. */
export class JobStates {
  readonly rows: GroupRows;
  readonly #store: JobStore;
  readonly #leases: Map<number, Lease>;
  /**
   * The record caches for new jobs and for retried ones. With a single cache, a retry would discard
   * the read-ahead.
   */
  readonly #ahead: RecordCache;
  readonly #behind: RecordCache;
  /** Decides whether a due job or a new one is offered next. */
  readonly #dueShare = new DueShare();
  #progress: Progress;
  #dueAt: number;
  /** The step that is being stored. The table may show its rows before they are durable. */
  #storing: Step | undefined = undefined;

  constructor(store: JobStore, group: string) {
    const { table, storage } = store;
    this.#store = store;
    this.rows = new GroupRows(table, group);
    this.#leases = new Map(this.rows.leases.values(Infinity).map((lease) => [lease.offset, lease]));
    this.#ahead = new RecordCache(store, READ_AHEAD);
    this.#behind = new RecordCache(store, ONE_BATCH);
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
    return this.#progress.next < log.end || this.#dueAt <= now() || this.isSetBack;
  }

  /** Whether the clock was set back since a job has begun to wait for its next attempt. */
  get isSetBack(): boolean {
    return this.#progress.pending > 0 && isSetBack(this.#progress.setAt, this.#store.now());
  }

  /** Begins the delays of such jobs again. Each write has at most `MAX_SCANNED` of them. */
  async restartDelays(): Promise<void> {
    const now = this.#store.now();
    const jobs = this.rows.byTime.values(Infinity).filter(({ setAt }) => isSetBack(setAt, now));
    do {
      const step = await this.begin();
      for (const job of jobs.splice(-MAX_SCANNED)) {
        const { dueAt, setAt = now } = job;
        this.rows.removePending(step, job);
        this.rows.addPending(step, { ...job, dueAt: now + dueAt - setAt, setAt: now });
      }
      if (jobs.length === 0) step.progress.setAt = now;
      await this.finish(step);
    } while (jobs.length > 0);
  }

  /** The due jobs among those that {@link JobStates.progress} counts, the oldest first. */
  due(now: number, limit: number): PendingJob[] {
    const { postponed = [], resumed = [] } = this.#storing ?? {};
    const changed = new Set([...postponed, ...resumed].map(({ offset }) => offset));
    const others = this.rows.due(now, limit + changed.size)
      .filter(({ offset }) => !changed.has(offset));
    return [...resumed, ...others].slice(0, limit);
  }

  /**
   * Leases jobs to a worker or reader, as part of a step. A repeated request gets the jobs that it
   * got before.
   *
   * Jobs beyond the request's `limit` are prefetched (`isAhead`). If the lease of such a job
   * expires before the worker has reported its start, the attempt does not count. Only jobs
   * straight from the log are prefetched, so that happens to a job at most once. Nothing is
   * prefetched while delayed or retried jobs are due.
   *
   * A job whose lease has expired (`isSuspect`) may have killed its worker. So its last attempt is
   * marked to run alone (`isReserved`), if the worker can do that.
   */
  async take(step: Step, request: TakeRequest): Promise<LeasedJob[]> {
    const { holder, serial, attempts, leaseMs, canReserve } = request;
    const jobs = await this.#takenBy(request);
    const room = MAX_BUCKET_LEASES - this.#leases.size + step.ended.length;
    if (jobs.length > 0 || room <= 0) return jobs;
    const limit = Math.min(request.limit, room);
    const now = this.#store.now();
    // A job with a single attempt is never prefetched: it might have begun unreported, and would
    // run twice.
    const ahead = attempts > 1 && this.#dueAt > now ? request.ahead ?? 0 : 0;
    const total = Math.max(limit, Math.min(limit + ahead, room - SPARE_LEASES));
    // Set if this node has no address, so that the holder ends with it.
    const node = this.#store.storage.loneOwner;
    let bytes = 0;
    await this.#offer(step, { limit: total, now }, (job, record) => {
      bytes += messageBytesOf(record);
      if (jobs.at(-1)?.isReserved || (jobs.length > 0 && bytes > this.#store.replyBytes)) {
        return false;
      }
      const { offset, copy, isSuspect } = job;
      const isReserved = isSuspect && canReserve && job.attempt + 1 >= attempts || undefined;
      const attempt = isReserved ? job.attempt : job.attempt + 1;
      const { jobId } = record;
      const isAhead = jobs.length >= limit || undefined;
      const plain = {
        offset,
        copy,
        attempt,
        jobId,
        holder,
        serial,
        attempts,
        leaseMs,
        node,
        isAhead,
      };
      const lease = isSuspect ? { ...plain, isSuspect, isReserved } : plain;
      step.begun.push(lease);
      jobs.push(leasedJob(record, lease));
      return true;
    });
    return jobs;
  }

  /**
   * Begins a step. Its `progress.next`, the first offset at which the group has not looked, skips
   * what was deleted and what readers of the group have committed.
   */
  async begin(): Promise<Step> {
    const { storage, log } = this.#store;
    const committed = Math.min(await storage.committed(this.#progress.group), log.end);
    const next = Math.max(this.#progress.next, committed, log.start);
    const progress = { ...this.#progress, next };
    const changes: Changes = new Map();
    return { changes, progress, begun: [], ended: [], postponed: [], resumed: [], dead: [] };
  }

  /**
   * Adds to a step what follows from the end of a lease.
   *
   * @param reported `undefined` if the lease has expired.
   */
  async settle(step: Step, lease: Lease, reported: JobOutcome | undefined): Promise<void> {
    const { offset, copy, jobId, attempt: attempts } = lease;
    const { labels, name, log } = this.#store;
    const now = this.#store.now();
    // `LEASE_LOST` is a "retry" without a delay.
    const fate = decideFate(
      lease,
      reported ?? (lease.isAhead ? { kind: "unused" } : LEASE_LOST),
      now,
    );
    step.ended.push(lease);
    // Retention has deleted the record, so the job can neither run again nor become a dead letter.
    const isDropped = fate.kind !== "finished" && copy === undefined && offset < log.start;
    if (isDropped) this.#store.onDropped(step.progress.group, 1);
    else if (fate.kind === "pending") {
      const { attempt, dueAt } = fate;
      // "unused" with a delay comes from a handler that has postponed its job, and so has run.
      const hasRun = !lease.isReserved && (reported?.kind !== "unused" || "delayMs" in reported);
      const isStillSuspect = hasRun ? undefined : lease.isSuspect;
      const isSuspect = reported === undefined ? true : isStillSuspect;
      const job = { offset, copy, attempt, dueAt, setAt: now, isSuspect };
      return this.rows.addPending(step, hasRun ? { ...job, hasRun } : job);
    }
    if (jobId !== undefined) labels.release(step.changes, jobId, offset, now);
    if (fate.kind !== "dead") {
      if (copy !== undefined) this.rows.removeCopy(step, offset);
      return;
    }
    const record = await this.#recordOf(lease);
    if (record === undefined) return;
    const row = { offset, jobId: jobIdOf(name.bucketId, record), putAt: record.putAt };
    this.rows.addDead(step, { ...row, error: fate.error, attempts, failedAt: now }, record.bytes);
  }

  /**
   * Stores a step. It writes even if nothing has changed, so that a former owner is refused.
   *
   * Committing the group's offset is a second write, unless the step ends the last job. A step that
   * gives out leases leaves it to the next {@link JobStates.commit}, which follows while they run.
   *
   * No offset is in both `begun` and `ended`: a job that a step gives back is offered only by a
   * later one.
   */
  async finish(step: Step): Promise<void> {
    const { changes, progress, begun, ended, isErasing } = step;
    // Deleting first lets the new rows take the same pages of a file.
    for (const { offset } of ended) this.rows.leases.delete(changes, numberKey(offset));
    for (const lease of begun) this.rows.leases.set(changes, numberKey(lease.offset), lease);
    progressRows(this.#store.table).set(changes, textKey(progress.group), progress);
    const isAllDone = begun.length === 0 && ended.length === this.#leases.size &&
      progress.pending === 0 && progress.dead === this.#progress.dead;
    // If the write fails, the log is abandoned, and this object is replaced with it.
    this.#storing = step;
    if (isAllDone) await this.#writeAndCommit(changes, progress);
    else await writeState(this.#store, changes);
    this.#storing = undefined;
    for (const letter of step.dead) this.#store.onDead(letter);
    if (isErasing) this.#store.table.eraseDeleted?.();
    for (const lease of begun) this.#leases.set(lease.offset, lease);
    for (const { offset } of ended) this.#leases.delete(offset);
    this.#progress = progress;
    this.#dueAt = this.#firstDueAt();
    // Puts into a full bucket wait on `newCommits`, and must not wait for a later commit.
    if (begun.length === 0 || this.#store.log.newCommits.waiting > 0) await this.commit();
  }

  /**
   * How many jobs in a range of the log are unfinished. Running jobs do not count, nor do former
   * dead letters, which have their own copy of the record.
   */
  unfinishedIn(from: number, to: number): number {
    const pending = this.rows.pending.values(Infinity, numberKey(from), numberKey(to));
    const first = Math.min(to, Math.max(from, this.#progress.next));
    const labels = this.#store.labels.between(first, to, Infinity);
    const unread = to - first - labels.filter(({ dueAt }) => dueAt === NEVER).length;
    return unread + pending.filter((offset) => !this.rows.hasCopy(offset)).length;
  }

  /**
   * Commits the offset of the oldest unfinished job as the group's offset. Code that knows no job
   * states, such as a reader that reads the log in order, sees the group's progress only by that.
   */
  async commit(): Promise<void> {
    const { storage, log } = this.#store;
    const { group, next, pending } = this.#progress;
    const committed = await storage.committed(group);
    // Open jobs before the commit, such as dead letters that were sent back, do not move it back.
    let [oldest = next] = pending === 0 ? [] : this.rows.pending.values(1, numberKey(committed));
    for (const offset of this.#leases.keys()) {
      if (offset >= committed && offset < oldest) oldest = offset;
    }
    if (oldest <= committed) return;
    await storage.commit(group, oldest);
    log.noteCommit(group, oldest);
  }

  /** Stores a step after which no job is open. The commit shares its sync or its round trip. */
  async #writeAndCommit(changes: Changes, progress: Progress): Promise<void> {
    const { storage, log, table } = this.#store;
    const { group, next: offset } = progress;
    // The table may log its changes to a second bucket, which can be written at the same time.
    if (log.state.isLogged) return await this.#writeBesideCommit(changes, progress);
    const commits = canCommit(table) && offset > await storage.committed(group);
    await writeState(this.#store, changes, commits ? { group, offset } : undefined);
    if (commits) log.noteCommit(group, offset);
  }

  /**
   * Sends the write of the state and the commit of the group's offset at once. The commit may be
   * stored alone, which is harmless only because all jobs before it have succeeded.
   */
  async #writeBesideCommit(changes: Changes, { group, next }: Progress): Promise<void> {
    const { storage, log } = this.#store;
    const commit = async () => {
      if (next <= await storage.committed(group)) return;
      await storage.commit(group, next);
      log.noteCommit(group, next);
    };
    const committed = commit().catch(() => {}); // `finish` tries it again
    await writeState(this.#store, changes).finally(() => committed);
  }

  /** The jobs that a request has got before: a holder's random id and its serial identify it. */
  async #takenBy({ holder, serial }: TakeRequest): Promise<LeasedJob[]> {
    const jobs: LeasedJob[] = [];
    for (const lease of this.#leases.values()) {
      if (lease.serial !== serial || lease.holder !== holder) continue;
      const record = await this.#recordOf(lease);
      if (record !== undefined) jobs.push(leasedJob(record, lease));
    }
    return jobs;
  }

  /**
   * Offers due jobs and new ones to `accept`, in the order that `DueShare` decides, until one is
   * refused or `limit` is reached.
   */
  async #offer(
    step: Step,
    { limit, now }: { readonly limit: number; readonly now: number },
    accept: (job: OpenJob, record: JobRecord) => boolean,
  ): Promise<void> {
    const { log, labels } = this.#store;
    const { progress } = step;
    const due = this.#dueAt > now ? [] : this.rows.due(now, limit).reverse();
    const end = Math.min(log.end, progress.next + MAX_SCANNED);
    // A removed job has the due time `NEVER`, and is skipped.
    const labelOf = labels.scan(limit);
    for (let left = limit; left > 0;) {
      const job = due.at(-1);
      const hasNew = progress.next < end;
      if (job !== undefined && !this.#dueShare.mustWait(job.dueAt, now, { hasNew })) {
        const record = await this.#recordOf(job);
        if (record !== undefined && !accept(job, record)) return;
        this.rows.removePending(step, job);
        this.#dueShare.onStart("due");
        due.pop();
        left--;
        continue;
      }
      if (!hasNew) return;
      const record = this.#ahead.at(progress.next) ?? await this.#ahead.from(progress.next);
      progress.next = record?.offset ?? log.end;
      if (record === undefined) continue;
      const { offset, bytes, putAt } = record;
      const { dueAt = 0, jobId, traceparent } = labelOf(offset) ?? {};
      if (dueAt <= now) {
        if (!accept({ offset, attempt: 0 }, { offset, bytes, putAt, jobId, traceparent })) return;
        this.#dueShare.onStart("new");
        left--;
      } else if (dueAt !== NEVER) this.rows.addPending(step, { offset, attempt: 0, dueAt });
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

/** Leaves out absent fields, since each job crosses the network. */
function leasedJob(record: JobRecord, { attempt, isReserved, isAhead }: Lease): LeasedJob {
  const { offset, bytes, putAt, jobId, traceparent } = record;
  const plain = { offset, bytes, putAt, attempt: isReserved ? attempt + 1 : attempt };
  const job = isAhead ? { ...plain, isAhead } : plain;
  return jobId ?? traceparent ?? isReserved ? { ...job, jobId, traceparent, isReserved } : job;
}

/**
 * Decides what becomes of a job when its lease ends. `attempt` counts the job's attempts, and
 * `attempts` is how many it may have. The outcome "unused" means that the job has not begun or was
 * postponed, so it gets its attempt back.
 *
 * @param now Milliseconds since 1970.
 */
function decideFate(
  { attempt, attempts, isReserved }: Pick<Lease, "attempt" | "attempts" | "isReserved">,
  outcome: JobOutcome,
  now: number,
): JobFate {
  const dueAt = now + Math.ceil("delayMs" in outcome ? outcome.delayMs ?? 0 : 0);
  // A reserved job was still waiting to run alone, so its attempt has not begun.
  if (isReserved) return { kind: "pending", attempt, dueAt };
  switch (outcome.kind) {
    case "done":
      return { kind: "finished" };
    case "unused":
      return { kind: "pending", attempt: attempt - 1, dueAt };
    case "fail":
      return { kind: "dead", error: outcome.error };
    case "retry":
      if (attempt >= attempts) return { kind: "dead", error: outcome.error };
      return { kind: "pending", attempt, dueAt };
  }
}

/**
 * Shares the starts between new jobs, and delayed or retried ones that are due. Nothing of it is
 * stored.
 *
 * It works in rounds. A round begins with all jobs that are due at that moment. Jobs that become
 * due during the round wait until as many new jobs have started. For example, a round begins with 3
 * due jobs, and each of them postpones itself by a millisecond. If there is a backlog, 3 new jobs
 * then start before those run again.
 *
 * So jobs that keep postponing themselves get at most half of the starts while new ones wait, and a
 * backlog does not delay a retry for long.
 */
class DueShare {
  #beganAt: number | undefined = undefined;
  /**
   * How many more due jobs than new ones have started in this round. While it is positive, new jobs
   * go before the jobs that have become due during the round.
   */
  #owed = 0;

  /**
   * Whether a job that is due must let a new job start first. If it need not, this call may begin
   * the next round.
   */
  mustWait(dueAt: number, now: number, { hasNew }: { readonly hasNew: boolean }): boolean {
    if (this.#beganAt !== undefined && dueAt <= this.#beganAt) return false;
    if (this.#owed > 0 && hasNew) return true;
    this.#beganAt = now;
    this.#owed = 0;
    return false;
  }

  onStart(job: "due" | "new"): void {
    this.#owed = Math.max(0, this.#owed + (job === "due" ? 1 : -1));
  }
}

/**
 * Reads single records from the log, which has whole batches. Keeps the records of its last read,
 * since the next one asked for is usually among them.
 */
class RecordCache {
  readonly #store: JobStore;
  readonly #limits: ReadLimits;
  #records: readonly JobRecord[] = [];

  constructor(store: JobStore, limits: ReadLimits) {
    this.#store = store;
    this.#limits = limits;
  }

  /** The record at an offset, if the last read had it. */
  at(offset: number): JobRecord | undefined {
    const kept = this.#records[offset - (this.#records[0]?.offset ?? 0)];
    return kept?.offset === offset ? kept : undefined;
  }

  /** The record at an offset, or the next one if that is deleted. */
  async from(offset: number): Promise<JobRecord | undefined> {
    const kept = this.at(offset);
    if (kept !== undefined) return kept;
    const last = this.#store.log.lastBatchWith(offset);
    const batches = last ? [last] : await this.#store.storage.read(offset, this.#limits);
    this.#records = batches.flatMap((batch) => {
      const putAt = putTimeOf(batch.bytes);
      return splitRecords(batch.bytes.subarray(HEADER_BYTES))
        .map((bytes, index) => ({ offset: batch.offset + index, bytes, putAt }));
    });
    return this.#records.find((record) => record.offset >= offset);
  }
}
