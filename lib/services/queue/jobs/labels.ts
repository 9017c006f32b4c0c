/**
 * The labels of a bucket's records, and the put that stores them. They are rows of the state table,
 * and a stored format:
 *
 * ```text
 * m/<last offset>     the label of the records of one put
 * i/<id>              where the job is, and when its id is free again
 * e/<time>/<id>       the ids in the order in which they become free
 * c                   the offset up to which committed labels were tidied
 * p                   the batch to which the newest labels belong
 * ```
 *
 * A job id is taken from its put until a day after its job has ended, unless the job is removed. A
 * record whose id is taken is left out, and gets the offset of the job that has the id.
 *
 * No record may be stored without its label, and no label may stay without its record. So the
 * labels are written first. If the batch does not follow, they are removed before anything else is
 * stored: at once, or when the bucket is next opened. The caller holds the lock on the storage,
 * `BucketLog.use`.
 *
 * `TypedRows` reads by rising key, with `from <= key < to`. A `numberKey` sorts like its number,
 * and a `textKey` has no slash. `log.abandon()` refuses all further calls, so that the bucket is
 * opened again from what is stored. A `writeState` that fails calls it, too.
 */

import type { BatchLabel, RemoveRequest } from "../job_messages.ts";
import { type Changes, numberKey, textKey, TypedRows } from "../state/typed_rows.ts";
import type { RecordBatch, StateTable } from "../storage.ts";
import { isPulsingError } from "../../../base/errors.ts";
import { HEADER_BYTES, headerOf, splitRecords } from "../../hosting/batch_format.ts";
import { findBatch, ONE_BATCH } from "../batches.ts";
import { canJoin } from "../storage_extensions.ts";
import { LoggedTable } from "../state/bucket_state.ts";
import { type JobStore, writeState } from "./job_store.ts";

/** How long an id stays taken after its job has ended. */
const ID_MS = 86_400_000;

/** The due time that is stored for a removed job. */
export const NEVER: number = Number.MAX_SAFE_INTEGER;

/** The stored row of a job id. */
interface IdRow {
  readonly offset: number;
  /** Absent while the job is open, and 0 once it is removed. */
  readonly freeAt?: number;
  /** The id of the request that has removed the job. */
  readonly removal?: string;
  /** Until when the row of a removed job is kept. Releases before 0.8 did not store it. */
  readonly keptUntil?: number;
}

/** The label of consecutive records. */
export interface Label {
  readonly offset: number;
  readonly count: number;
  readonly jobId?: string | undefined;
  /** Milliseconds since 1970. */
  readonly dueAt?: number | undefined;
  readonly traceparent?: string | undefined;
}

/** The batch that the newest labels belong to. */
interface LastPut {
  readonly offset: number;
  readonly header: string;
}

/**
 * Reads and changes the labels of one bucket. Methods that take `changes` only add to them. The
 * caller writes them, and reads do not see them before that.
 */
export class Labels {
  readonly #labels: TypedRows<Label>;
  readonly #ids: TypedRows<IdRow>;
  readonly #expiries: TypedRows<readonly [id: string, offset: number]>;
  readonly #tidied: TypedRows<number>;

  constructor(table: StateTable) {
    this.#labels = new TypedRows(table, "m/");
    this.#ids = new TypedRows(table, "i/");
    this.#expiries = new TypedRows(table, "e/");
    this.#tidied = new TypedRows(table, "c");
  }

  /** The label of a record, if it has one. */
  of(offset: number): Label | undefined {
    const [label] = this.#labels.values(1, numberKey(offset));
    return label !== undefined && label.offset <= offset ? label : undefined;
  }

  /** Like {@link Labels.of} for rising offsets, with one query for up to `pageSize` labels. */
  scan(pageSize: number): (offset: number) => Label | undefined {
    let page: Label[] = [];
    let index = 0;
    let isLast = false;
    return (offset) => {
      for (;; index++) {
        if (index === page.length && !isLast) {
          page = this.#labels.values(pageSize, numberKey(offset));
          index = 0;
          isLast = page.length < pageSize;
        }
        const label = page[index];
        if (label === undefined || label.offset > offset) return undefined;
        if (offset < label.offset + label.count) return label;
      }
    };
  }

  /** The first labels whose last record is at `from` or behind it, and before `to`. */
  between(from: number, to: number, limit: number): Label[] {
    return this.#labels.values(limit, numberKey(from), numberKey(to));
  }

  /** The offset of the job that has taken an id. */
  offsetOf(jobId: string, now: number): number | undefined {
    const { offset, freeAt = Infinity } = this.#ids.get(textKey(jobId)) ?? {};
    return freeAt > now ? offset : undefined;
  }

  /** The label of the job with an id, unless a group has ended that job. */
  ofOpenJob(jobId: string): Label | undefined {
    const row = this.#ids.get(textKey(jobId));
    return row === undefined || row.freeAt !== undefined ? undefined : this.of(row.offset);
  }

  /** The id of the request that has removed the last job with this job id. It is kept for a day. */
  removalOf(jobId: string): string | undefined {
    return this.#ids.get(textKey(jobId))?.removal;
  }

  /** Marks a job as removed for as long as its record is stored, and frees its id. */
  withdraw(changes: Changes, offset: number, { jobId, removal }: RemoveRequest, now: number): void {
    const key = textKey(jobId);
    this.add(changes, { offset, count: 1, dueAt: NEVER });
    const keptUntil = now + ID_MS;
    this.#ids.set(changes, key, { offset, freeAt: 0, removal, keptUntil });
    // After a day, `tidy` deletes the id's row, and the label at the offset that this entry names.
    // The label must stay, since it marks the job as removed. So the entry names the offset
    // `NEVER`.
    this.#expiries.set(changes, `${numberKey(keptUntil)}/${key}`, [key, NEVER]);
  }

  add(changes: Changes, label: Label): void {
    this.#labels.set(changes, keyOf(label), label);
    if (label.jobId !== undefined) {
      this.#ids.set(changes, textKey(label.jobId), { offset: label.offset });
    }
  }

  /** Undoes {@link Labels.add}. */
  remove(changes: Changes, label: Label): void {
    this.#labels.delete(changes, keyOf(label));
    if (label.jobId !== undefined) this.#ids.delete(changes, textKey(label.jobId));
  }

  /** Frees the id of a job at once, unless a later job has taken it. */
  free(changes: Changes, jobId: string, offset: number): void {
    const key = textKey(jobId);
    if (this.#ids.get(key)?.offset === offset) this.#ids.delete(changes, key);
  }

  /** Notes that a job has ended, so that its id is free a day from now. */
  release(changes: Changes, jobId: string, offset: number, now: number): void {
    const key = textKey(jobId);
    const freeAt = now + ID_MS;
    if (this.#ids.get(key)?.offset !== offset) return;
    this.#ids.set(changes, key, { offset, freeAt });
    this.#expiries.set(changes, `${numberKey(freeAt)}/${key}`, [key, offset]);
  }

  /**
   * Deletes rows that are not needed any more, up to `limit` of each kind.
   *
   * @param start The offset of the oldest record.
   * @param done The offset up to which all groups have committed.
   * @returns Whether more may be left.
   */
  tidy(changes: Changes, start: number, done: number, now: number, limit: number): boolean {
    const expired = this.#expiries.entries(limit, "", numberKey(now + 1));
    for (const [key, [id, offset]] of expired) {
      this.#expiries.delete(changes, key);
      if (offset < done) this.#labels.delete(changes, numberKey(offset));
      // The row may be that of a later job with the same id.
      const { freeAt = Infinity, keptUntil = freeAt } = this.#ids.get(id) ?? {};
      if (keptUntil <= now) this.#ids.delete(changes, id);
    }
    const deleted = this.between(0, start, limit);
    const committed = this.between(Math.max(start, this.#tidied.get("") ?? 0), done, limit);
    for (const label of [...deleted, ...committed]) {
      const { jobId, offset, count, dueAt = 0 } = label;
      const hasId = jobId !== undefined && this.offsetOf(jobId, now) === offset;
      // A group that joins later still needs the id and the due time.
      const isNeeded = offset + count > start && (hasId || dueAt > now);
      if (!isNeeded) this.#labels.delete(changes, keyOf(label));
      if (jobId === undefined || this.#ids.get(textKey(jobId))?.freeAt !== undefined) continue;
      this.release(changes, jobId, offset, now); // the job has ended without a worker
    }
    const last = committed.at(-1);
    if (last !== undefined) this.#tidied.set(changes, "", last.offset + last.count);
    return [expired, deleted, committed].some(({ length }) => length === limit);
  }
}

/**
 * By the last offset, so that the first row from an offset on is the only one that can contain it.
 */
function keyOf({ offset, count }: Label): string {
  return numberKey(offset + count - 1);
}

/**
 * Appends a batch, without the records whose ids are taken.
 *
 * @param from Set if the batch may be stored already: the lowest offset at which it can be.
 * @returns The offset of its first record; of each record if they have ids.
 */
export async function putLabelled(
  store: JobStore,
  batch: RecordBatch,
  labels: readonly BatchLabel[],
  from: number | undefined,
): Promise<number | number[]> {
  if (labels[0]?.jobId !== undefined) return await putOnce(store, batch, labels);
  const found = from === undefined ? undefined : await findBatch(store.storage, batch.bytes, from);
  return found ?? await append(store, batch, labels);
}

/** Removes the labels whose batch is not in the log. */
export async function undoUnfinishedPut(store: JobStore): Promise<void> {
  const { storage, labels } = store;
  const last = lastPutOf(store).get("");
  if (last === undefined) return;
  const [batch] = await storage.read(last.offset, ONE_BATCH);
  // Release 0.1.0, before it had jobs, ignored labels and may have stored another batch there.
  const isOther = batch?.offset === last.offset && headerOf(batch.bytes) !== last.header;
  if (last.offset < storage.end && !isOther) return;
  const changes: Changes = new Map();
  const from = Math.min(last.offset, storage.end);
  for (const label of labels.between(from, Number.MAX_SAFE_INTEGER, Infinity)) {
    labels.remove(changes, label);
  }
  lastPutOf(store).delete(changes, "");
  await writeState(store, changes);
}

/**
 * Each record has an id and a label of its own. A repeated batch finds its ids taken, and so stores
 * nothing.
 */
async function putOnce(
  store: JobStore,
  { bytes }: RecordBatch,
  labels: readonly BatchLabel[],
): Promise<number[]> {
  const { end } = store.storage;
  const now = store.now();
  const added = new Map<string, number>();
  const fresh: BatchLabel[] = [];
  const offsets = labels.map((label) => {
    const { jobId = "" } = label;
    const known = added.get(jobId) ?? store.labels.offsetOf(jobId, now);
    if (known !== undefined) return known;
    const offset = end + fresh.length;
    added.set(jobId, offset);
    fresh.push(label);
    return offset;
  });
  if (fresh.length === 0) {
    await store.storage.confirm?.(); // a failover may have lost these jobs
    return offsets;
  }
  const kept = fresh.length === labels.length ? bytes : withOnly(bytes, fresh);
  await append(
    store,
    { bytes: kept, count: fresh.length },
    fresh.map((label, index) => ({ ...label, index })),
  );
  return offsets;
}

async function append(
  store: JobStore,
  batch: RecordBatch,
  labels: readonly BatchLabel[],
): Promise<number> {
  const { storage, log } = store;
  const offset = storage.end;
  const changes: Changes = new Map();
  for (const { index, count, jobId, delayMs, traceparent } of labels) {
    const dueAt = delayMs ? store.now() + Math.ceil(delayMs) : undefined;
    store.labels.add(changes, { offset: offset + index, count, jobId, dueAt, traceparent });
  }
  lastPutOf(store).set(changes, "", { offset, header: headerOf(batch.bytes) });
  await appendWithChanges(store, batch, changes);
  return log.noteAppend(offset, batch);
}

/**
 * Stores the labels and the batch. They share a commit if the table logs its changes to a second
 * bucket that the storage can write in the same transaction.
 */
async function appendWithChanges(
  store: JobStore,
  batch: RecordBatch,
  changes: Changes,
): Promise<void> {
  const { storage, log, table } = store;
  if (!(table instanceof LoggedTable && canJoin(storage, table.log))) {
    return await appendInTurn(store, batch, changes);
  }
  try {
    await table.write(
      changes,
      (last) => storage.appendAfter({ storage: table.log, batch: last }, batch),
    );
  } catch (error) {
    if (!isPulsingError(error, "limit-exceeded")) log.abandon();
    throw error;
  }
}

async function appendInTurn(store: JobStore, batch: RecordBatch, changes: Changes): Promise<void> {
  const { storage, log } = store;
  await writeState(store, changes);
  try {
    await storage.append(batch);
  } catch (error) {
    // A file, unlike a server, has certainly not taken a batch whose write has failed.
    const isRefused = isPulsingError(error, "limit-exceeded") ||
      (isPulsingError(error, "storage-failed") && storage.files !== undefined);
    const mayArrive = log.volatile === undefined && !isRefused;
    // Only the next opening can tell whether the batch has arrived. It calls `undoUnfinishedPut`.
    if (mayArrive) log.abandon();
    else await undoUnfinishedPut(store);
    throw error;
  }
}

/** Copies a batch with some of its records. */
function withOnly(bytes: Uint8Array, kept: readonly BatchLabel[]): Uint8Array {
  const records = splitRecords(bytes.subarray(HEADER_BYTES));
  const copy = new Uint8Array(bytes);
  let length = HEADER_BYTES;
  for (const { index } of kept) {
    const record = records[index] ?? [];
    copy.set(record, length);
    length += record.length;
  }
  return copy.slice(0, length);
}

/** The row that says to which batch the newest labels belong. Its key is `""`. */
export function lastPutOf({ table }: Pick<JobStore, "table">): TypedRows<LastPut> {
  return new TypedRows(table, "p");
}
