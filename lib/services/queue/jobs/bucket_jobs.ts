/**
 * The jobs of one bucket, for all its consumer groups. A job is a record of the log that is leased
 * to a worker. Their state is in a key-value table beside the log, which is opened when it is first
 * needed.
 *
 * This file has what concerns all groups: puts, the removal of a job, the cleanup of rows, and what
 * must be kept or reported when retention deletes records. Each group has its own `GroupJobs`.
 *
 * All writes run within `BucketLog.use`, the lock on the bucket's storage. It is not reentrant, and
 * it opens closed files first. After a failed `writeState` the log refuses all calls, and this
 * object is discarded with it, so nothing in memory has to be undone.
 */

import { isPulsingError } from "../../../base/errors.ts";
import { MAX_FETCHED_BYTES, MAX_JOB_STATE_BYTES } from "../../../base/fixed_limits.ts";
import { NodeHolds } from "../../../actors/holds/node_holds.ts";
import { errorOf } from "../../../actors/node/services/error_description.ts";
import type { ServiceHost } from "../../../actors/node/services/service_host.ts";
import type { Timer } from "../../../base/platform/clock.ts";
import type { BucketLog, Durability } from "../bucket_log.ts";
import type { BucketName } from "../bucket_name.ts";
import { committedByAll, groupsIn } from "../group_offsets.ts";
import type { BatchLabel, DeadReply, DeadRequest, RemoveRequest } from "../job_messages.ts";
import { checkRowsVersion, HAS_STATE, LoggedTable } from "../state/bucket_state.ts";
import { type Changes, numberKey, textKey, TypedRows } from "../state/typed_rows.ts";
import type { BucketStorage, ReadLimits, RecordBatch, StateTable } from "../storage.ts";
import { storageError, type StorageFailure } from "../storage_error.ts";
import { deadPage, GroupJobs } from "./group_jobs.ts";
import { backlogOf, type GroupJobCounts } from "./group_job_counts.ts";
import { GroupRows, type PendingJob, progressRows, type Step } from "./group_rows.ts";
import { type JobStore, writeState } from "./job_store.ts";
import { type Label, Labels, NEVER, putLabelled, undoUnfinishedPut } from "./labels.ts";
import type { JobStates } from "./job_states.ts";
import { batchesOf } from "../batches.ts";
import { headerOf, putTimeOf, writerOf } from "../../hosting/batch_format.ts";
import { RateLimitedWarnings } from "../../../base/platform/rate_limited_warnings.ts";

/** How many rows of each kind one cleanup deletes. */
const TIDY_ROWS = 1_024;

/** How long after a change the cleanup runs. */
const TIDY_MS = 1_000;

/**
 * How long the records of deleted dead letters may stay in the log of a `LoggedTable`. Erasing them
 * rewrites all rows of the table.
 */
const ERASE_MS = 15_000;

/** The shortest time after which closed files are opened only to count the delayed jobs again. */
const RECOUNT_MS = 60_000;

/** Above this size of the state in memory, traces are not stored: they must never fill it. */
const MAX_TRACED_BYTES = MAX_JOB_STATE_BYTES / 16;

const STATE_FULL: StorageFailure = {
  kind: "limit-exceeded",
  retryable: true,
  state:
    `the ids, delays and dead letters of its jobs take more than ${MAX_JOB_STATE_BYTES} bytes, ` +
    'remove dead letters or set "retention"',
};

/**
 * How far one group has got with a job. A `PendingJob` here is one that the group has seen and that
 * waits for a lease, but has never begun.
 */
type Standing = "unread" | "begun" | PendingJob;

/** A batch is remembered during the period of its put, and the next one. */
const PERIOD_MS = 600_000;

const NOTE_LIMITS: ReadLimits = { records: 256, bytes: 262_144 };

/** What is remembered of a batch. Its header has the writer's id, the put time and a serial. */
type Note = readonly [header: string, offset: number];

const DROPPED =
  'retention has deleted unfinished jobs: add workers, or raise "maxAgeMs" or "maxBytes"';

/** The count of one queue. Each of its buckets on the node holds it while that is open. */
interface DropCount extends Disposable {
  add(group: string | undefined, count: number): void;
}

interface Tally {
  readonly warnings: RateLimitedWarnings;
  buckets: number;
  dropped: number;
}

/**
 * The jobs of one bucket. It opens their state table when that is first needed, and is valid as
 * long as the same log is open.
 */
export class BucketJobs implements Disposable {
  readonly #name: BucketName;
  readonly #log: BucketLog;
  readonly #host: ServiceHost;
  readonly #groups = new Map<string, GroupJobs>();
  readonly #dropped: DropCount;
  readonly #lastCounts = new Map<string, GroupJobCounts>();
  #store: JobStore | undefined = undefined;
  #recounting: Timer | undefined = undefined;
  #tidying: Timer | undefined = undefined;
  #erasing: Timer | undefined = undefined;
  #isEnded = false;

  constructor(name: BucketName, log: BucketLog, host: ServiceHost) {
    this.#name = name;
    this.#log = log;
    this.#host = host;
    this.#dropped = host.service(DroppedJobs).of(name.queue);
  }

  /** Continues with the stored state, if there is any. Call it before anything is appended. */
  async resume(): Promise<void> {
    const version = await this.#log.committed(HAS_STATE);
    if (version === 0) return;
    checkRowsVersion(version, this.#name);
    await this.#use(async (store) => {
      for (const { group } of progressRows(store.table).values(Infinity)) {
        await this.#open(store, group);
      }
    });
  }

  /**
   * Appends a batch of records, with its labels if there are any. `from` is set if the writer sends
   * the batch again after a lost answer: it is the lowest offset at which the batch can be stored
   * already.
   *
   * Returns the offset of its first record, or of each record if they have ids. Either all of them
   * have one, or none. A repeated batch with ids is recognized by those.
   */
  put(
    batch: RecordBatch & { readonly durability?: Durability },
    labels?: readonly BatchLabel[],
    from?: number,
  ): number | Promise<number | number[]> {
    const { bytes, count, durability } = batch;
    if (from !== undefined && this.#store !== undefined && labels?.[0]?.jobId === undefined) {
      if (this.#log.areFilesClosed) {
        return this.#log.openFiles().then(() => this.put(batch, labels, from));
      }
      const offset = deletedOffsetOf(this.#store.table, bytes);
      if (offset !== undefined) return offset;
    }
    if (this.isStateFull) {
      this.tidySoon();
      throw storageError("put into", this.#name, STATE_FULL);
    }
    const used = this.#log.state.memory.bytes;
    // A label without an id or a delay has only a trace.
    const kept = labels?.filter(({ jobId, delayMs }) =>
      jobId || delayMs || used < MAX_TRACED_BYTES
    );
    if (!kept?.length) return this.#log.append(bytes, count, from, durability);
    return this.#use((store) => putLabelled(store, { bytes, count }, kept, from), durability);
  }

  /**
   * Call it before the records up to an offset are deleted. It stores the header of each writer's
   * last batch among them, so that the batch is still recognized if it is sent again.
   */
  async beforeTrim(offset: number): Promise<void> {
    const now = this.#host.clock.wallTime();
    const notes = await notesBefore(this.#log, offset, now);
    if (notes.size > 0) {
      await this.#use((store) => writeState(store, withNotes(store.table, notes, now)));
    }
  }

  /** Reports the unfinished jobs among records that were deleted. Runs within `BucketLog.use`. */
  afterTrim(from: number, to: number): void {
    // `groupsIn` leaves out the metadata, and has 0 for readers that have never committed.
    const groups = groupsIn(this.#log.commits);
    for (const [group, committed] of groups) {
      const first = Math.max(from, committed);
      if (first >= to) continue;
      const states = this.#groups.get(group)?.states;
      this.#dropped.add(group, states?.unfinishedIn(first, to) ?? to - first);
    }
    if (groups.size > 0) return;
    // Before the first worker, only records with an id or a delay are known to be jobs.
    const labels = this.#store?.labels.between(from, to, Infinity) ?? [];
    const jobs = labels.filter(({ jobId, dueAt }) => dueAt !== NEVER && (jobId ?? dueAt));
    this.#dropped.add(undefined, jobs.reduce((sum, { count }) => sum + count, 0));
  }

  /**
   * Runs `step` with the jobs of a consumer group, within `BucketLog.use`. The group counts as a
   * group of the bucket from then on.
   */
  withGroup<R>(group: string, step: (jobs: GroupJobs) => R | Promise<R>): Promise<R> {
    return this.#use(async (store) => {
      const reading = this.#host.service(NodeHolds).untilRead();
      // Until the node has read the holds, a `take` might find no jobs.
      if (reading !== undefined) await reading;
      return await step(this.#groups.get(group) ?? await this.#open(store, group));
    });
  }

  /** Whether their state takes so much memory that the bucket refuses puts. */
  get isStateFull(): boolean {
    return this.#log.state.memory.bytes > MAX_JOB_STATE_BYTES;
  }

  /** Whether a job of any group is running. */
  get hasLeases(): boolean {
    return this.#groups.values().some(({ states }) => states.leases.size > 0);
  }

  /** The groups that have dead letters. */
  get groupsWithDead(): string[] {
    return [...this.#groups].flatMap(([group, { states }]) =>
      states.progress.dead > 0 ? [group] : []
    ).sort();
  }

  /** Lists, sends back or removes one page of the dead letters of a consumer group. */
  dead(request: DeadRequest): Promise<DeadReply> {
    return this.#use(async (store) => {
      const jobs = this.#groups.get(request.group);
      if (jobs === undefined) return { letters: [], count: 0, next: undefined };
      const reply = await deadPage(store, jobs.states, request);
      jobs.changed();
      this.#log.newCommits.notify(); // puts may wait for room in the state
      return reply;
    }, "always");
  }

  /**
   * See {@link removeJob}. The removal is always synced, or the job could run after a power loss.
   */
  async remove(request: RemoveRequest): Promise<boolean> {
    const isRemoved = await this.#use(
      (store) => removeJob(store, [...this.#groups.values()].map(({ states }) => states), request),
      "always",
    );
    if (!isRemoved) return false;
    for (const jobs of this.#groups.values()) jobs.changed();
    return true;
  }

  /**
   * Renews the leases of a worker or reader whose thread is blocked; `false` if it has none. A
   * holder belongs to one group.
   */
  keep(holder: string): boolean {
    return [...this.#groups.values()].some((jobs) => jobs.keep(holder));
  }

  /** Counts the jobs of a group. While the files are closed, these are the last counts. */
  backlog(group: string, committed: number): GroupJobCounts {
    const kept = this.#log.areFilesClosed ? this.#lastCounts.get(group) : undefined;
    if (kept !== undefined) return kept;
    const jobs = this.#groups.get(group);
    return backlogOf(this.#log, committed, this.#store && jobs && [this.#store, jobs.states]);
  }

  /**
   * Keeps the counts for the metrics, before the files are closed. Only a delayed job that gets due
   * outdates them, and the files are opened again for that.
   */
  keepCounts(): void {
    const { clock } = this.#host;
    let until = Infinity;
    this.#lastCounts.clear();
    for (const [group, committed] of groupsIn(this.#log.commits)) {
      const counts = this.backlog(group, committed);
      this.#lastCounts.set(group, counts);
      until = Math.min(until, counts.delayedUntil);
    }
    this.#recounting?.cancel();
    if (until === Infinity || this.#isEnded) return;
    this.#recounting = clock.setTimer(() => {
      this.#log.openFiles().catch(() => {}); // the log reports a storage that fails
    }, Math.max(RECOUNT_MS, until - clock.wallTime()));
  }

  /** Deletes the rows of a group in one write. Runs within `BucketLog.use`. */
  async forget(group: string): Promise<void> {
    const store = this.#store;
    if (store === undefined) return;
    const changes: Changes = new Map();
    const { all } = new GroupRows(store.table, group);
    for (const [key] of all.entries(Infinity)) all.delete(changes, key);
    progressRows(store.table).delete(changes, textKey(group));
    await writeState(store, changes);
    store.table.eraseDeleted?.();
    this.#eraseSoon(store);
    this.#groups.get(group)?.[Symbol.dispose]();
    this.#groups.delete(group);
  }

  /**
   * Schedules the deletion of the stored job ids, due times and traces that are no longer needed.
   */
  tidySoon(delayMs: number = TIDY_MS): void {
    const store = this.#store;
    if (store === undefined || this.#isEnded) return;
    this.#tidying ??= this.#host.clock.setTimer(() => {
      void this.#tidy(store);
    }, delayMs);
  }

  /** Does the cleanups that are scheduled, for a log that closes before their time. */
  async tidyNow(): Promise<void> {
    const store = this.#store;
    if (store === undefined) return;
    this.#tidying?.cancel();
    await this.#tidy(store);
    this.#erasing?.cancel();
    if (store.table instanceof LoggedTable) await this.#erase(store.log, store.table);
  }

  [Symbol.dispose](): void {
    this.#isEnded = true;
    this.#dropped[Symbol.dispose]();
    this.#tidying?.cancel();
    this.#erasing?.cancel();
    this.#recounting?.cancel();
    for (const jobs of this.#groups.values()) jobs[Symbol.dispose]();
  }

  async #use<R>(step: (store: JobStore) => Promise<R>, durability?: Durability): Promise<R> {
    return await this.#log.use(async (storage) => {
      this.#store ??= await this.#openStore(storage);
      const store = this.#store;
      this.tidySoon();
      return await step(store);
    }, durability);
  }

  async #openStore(storage: BucketStorage): Promise<JobStore> {
    const { clock, limits, node: { failureListeners } } = this.#host;
    const table = await this.#log.state.open();
    const store: JobStore = {
      name: this.#name,
      log: this.#log,
      storage,
      table,
      labels: new Labels(table),
      replyBytes: Math.min(MAX_FETCHED_BYTES, limits.maxMessageBytes / 4),
      now: () => Math.floor(clock.wallTime()),
      onDropped: (group, count) => this.#dropped.add(group, count),
      onDead: ({ jobId: id, error }) =>
        failureListeners.report({ kind: "job", name: this.#name.queue, id, error: errorOf(error) }),
    };
    await undoUnfinishedPut(store).catch(ignoreDamage);
    return store;
  }

  async #open(store: JobStore, group: string): Promise<GroupJobs> {
    const jobs = new GroupJobs(store, group, this.#host);
    const committed = await store.storage.committed(group);
    // Absent reads as 0 too. Storing it lists the group, so that its records count as not yet
    // consumed.
    if (committed === 0) await store.storage.commit(group, 0);
    this.#log.noteCommit(group, committed);
    const step = await jobs.states.begin();
    jobs.states.rows.forgetRemoved(step);
    // The bucket's last owner may not have committed the group's progress.
    await jobs.states.finish(step);
    await jobs.endOrphanedLeases().catch(ignoreDamage);
    this.#groups.set(group, jobs);
    if (this.#isEnded) jobs[Symbol.dispose]();
    jobs.changed();
    return jobs;
  }

  async #tidy(store: JobStore): Promise<void> {
    const { log, labels } = store;
    try {
      await log.use(async () => {
        this.#tidying = undefined;
        this.#eraseSoon(store);
        const changes: Changes = new Map();
        // Jobs before this offset have ended for all groups. It is 0 if there is no group.
        const done = Math.min(log.end, committedByAll(log.commits));
        const hasMore = labels.tidy(changes, log.start, done, store.now(), TIDY_ROWS);
        if (changes.size === 0) return;
        await writeState(store, changes);
        log.newCommits.notify(); // puts may wait for room in the state
        if (hasMore) this.tidySoon(0);
      });
    } catch (error) {
      this.#tidying = undefined;
      this.#host.logger.debug("the state of jobs is not tidied yet", { ...this.#name, error });
    }
  }

  /**
   * Schedules the erasing of removed dead letters. A `LoggedTable` logs its changes to a second
   * bucket, so a deleted row stays in that log until the table is compacted.
   */
  #eraseSoon({ log, table }: JobStore): void {
    if (!(table instanceof LoggedTable) || !table.hasDeletedRecords || this.#isEnded) return;
    this.#erasing ??= this.#host.clock.setTimer(() => {
      void this.#erase(log, table);
    }, ERASE_MS);
  }

  async #erase(log: BucketLog, table: LoggedTable): Promise<void> {
    try {
      await log.use(async () => {
        if (!table.hasDeletedRecords) return;
        await table.compact().catch((error) => {
          log.abandon(); // as after any failed write; the next opening tries again
          throw error;
        });
      });
    } catch (error) {
      this.#host.logger.debug("dead letters are not erased yet", { ...this.#name, error });
    }
    this.#erasing = undefined;
  }
}

/** A damaged batch must not keep the rest of the bucket from opening. */
function ignoreDamage(error: unknown): void {
  if (!isPulsingError(error, "storage-corrupt")) throw error;
}

/**
 * Removes a job for all groups, or for none if one of them has begun it. The record stays in the
 * log, but its label makes it never due. Runs within `BucketLog.use`.
 *
 * @param allStates The job states of each group that takes jobs.
 * @returns Whether this request has removed the job, now or at an earlier try.
 */
async function removeJob(
  store: JobStore,
  allStates: readonly JobStates[],
  request: RemoveRequest,
): Promise<boolean> {
  const { labels, log, storage, table } = store;
  // The checks below may answer from memory. So first make sure that no other node has opened the
  // bucket since, and that the server has not lost writes in a failover.
  await storage.confirm?.();
  // `removal` is the request's random id. If it is stored, this request is a repetition.
  if (labels.removalOf(request.jobId) === request.removal) return true;
  // Nothing is removed if the id is unknown, a group has ended the job, or its record is deleted.
  const label = labels.ofOpenJob(request.jobId);
  if (label === undefined || label.offset < log.start) return false;
  // A group without job states takes no jobs: only its committed offset says how far it has read.
  const readers = new Map(groupsIn(log.commits));
  for (const { progress } of allStates) readers.delete(progress.group);
  if ([...readers.values()].some((committed) => committed > label.offset)) return false;

  const changes: Changes = new Map();
  // A `Step` is one atomic change to a group's job states: `begin` makes it, and `finish` writes it
  // and then updates what is in memory. A step that is not finished has no effect.
  const steps = new Map<JobStates, Step>();
  for (const states of allStates) {
    const step = { ...await states.begin(), changes };
    const standing = standingOf(label, states, step, store.now());
    if (standing === "begun") return false;
    if (standing === "unread") continue;
    states.rows.removePending(step, standing);
    progressRows(table).set(changes, textKey(step.progress.group), step.progress);
    steps.set(states, step);
  }
  // Makes the job never due, and frees its id for a new job.
  labels.withdraw(changes, label.offset, request, store.now());
  // All steps share one map of changes, so the first write stores the removal for all groups.
  if (steps.size === 0) await writeState(store, changes);
  for (const [states, step] of steps) await states.finish(step);
  return true;
}

/**
 * Finds how far a group has got with a job. `progress.next` is the first offset at which the group
 * has not looked. An earlier job without a pending row is leased, finished or dead.
 */
function standingOf(label: Label, { rows }: JobStates, step: Step, now: number): Standing {
  const { offset, dueAt = 0 } = label;
  if (offset >= step.progress.next) return "unread";
  if (rows.pending.get(numberKey(offset)) === undefined) return "begun";
  // A job that a worker has prefetched and given back no longer has the due time with which it was
  // put, so look for it among the due jobs.
  const job = rows.pendingAt(dueAt, offset) ??
    rows.due(now, Infinity).find((one) => one.offset === offset);
  // `attempt` is also 0 for a former dead letter (`copy`), and for a job that its handler has
  // postponed (`hasRun`). Both have begun.
  const isUntouched = job?.attempt === 0 && job.copy === undefined && !job.hasRun;
  return isUntouched ? job : "begun";
}

/**
 * Reads what to remember of the batches that end at an offset or before it, since retention is
 * about to delete them.
 *
 * A writer that has missed its answer sends its batch again, and the log then no longer shows that
 * it was stored. A writer has one batch under way at a time, so only its last one matters. It gets
 * the row `w/<period of the put>/<writer>`. The period comes first, so that old rows can be deleted
 * as one range.
 */
async function notesBefore(
  log: BucketLog,
  end: number,
  now: number,
): Promise<ReadonlyMap<string, Note>> {
  const notes = new Map<string, Note>();
  try {
    for await (const { offset, count, bytes } of batchesOf(log, log.start, NOTE_LIMITS)) {
      if (offset + count > end) break;
      const key = noteKeyOf(bytes);
      if (key >= periodOf(now - PERIOD_MS)) notes.set(key, [headerOf(bytes), offset]);
    }
  } catch (error) {
    // Retention must be able to delete damaged batches too.
    if (!isPulsingError(error, "storage-corrupt")) throw error;
  }
  return notes;
}

/** The changes that add notes, and delete the old ones. */
function withNotes(
  table: StateTable,
  notes: ReadonlyMap<string, Note>,
  now: number,
): Changes {
  const changes: Changes = new Map();
  const rows = noteRows(table);
  for (const [key] of rows.entries(Infinity, "", periodOf(now - PERIOD_MS))) {
    rows.delete(changes, key);
  }
  for (const [key, note] of notes) rows.set(changes, key, note);
  return changes;
}

/** The offset that a batch had, if it is remembered. */
function deletedOffsetOf(table: StateTable, bytes: Uint8Array): number | undefined {
  const [header, offset] = noteRows(table).get(noteKeyOf(bytes)) ?? [];
  return header === headerOf(bytes) ? offset : undefined;
}

function noteRows(table: StateTable): TypedRows<Note> {
  return new TypedRows(table, "w/");
}

function noteKeyOf(bytes: Uint8Array): string {
  return `${periodOf(putTimeOf(bytes) ?? 0)}/${writerOf(bytes)}`;
}

function periodOf(time: number): string {
  return numberKey(Math.max(0, Math.floor(time / PERIOD_MS)));
}

/**
 * Reports the unfinished jobs that retention has deleted, in the log and the metrics. Counts by
 * queue and not by bucket, since a counter must not fall when one bucket moves away.
 */
class DroppedJobs {
  readonly #host: ServiceHost;
  readonly #queues = new Map<string, Tally>();

  constructor(host: ServiceHost) {
    this.#host = host.inRoom("queue");
    // The node adds up all figures for one queue. The buckets report the other numbers, so those
    // are zero here.
    host.addFigures(() => ({
      queues: [...this.#queues].filter(([, { dropped }]) => dropped > 0).map((
        [name, { dropped }],
      ) => ({ name, buckets: 0, records: 0, groups: [], dropped })),
    }));
  }

  of(queue: string): DropCount {
    const { clock, logger } = this.#host;
    const tally = this.#queues.get(queue) ??
      { warnings: new RateLimitedWarnings(clock, logger), buckets: 0, dropped: 0 };
    this.#queues.set(queue, tally);
    tally.buckets++;
    return {
      add: (group, count) => {
        if (count === 0) return;
        tally.dropped += count;
        const total = tally.dropped;
        tally.warnings.warn("dropped", DROPPED, { queue, group, count, total });
      },
      [Symbol.dispose]: () => {
        tally.buckets--;
        if (tally.buckets === 0) this.#queues.delete(queue);
      },
    };
  }
}
