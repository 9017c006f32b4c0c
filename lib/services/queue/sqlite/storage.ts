/**
 * The backend "sqlite" of queues: one file for each bucket. A row has a whole batch and its
 * checksum, so a batch costs one insert, however many records it has.
 *
 * Each write is conditional on the epoch, which counts the openings of the file. So once another
 * node has opened the bucket, the writes of its former owner do nothing, and throw "not-owner".
 *
 * A write is visible at once, and survives a crash of the process. It is safe from a power failure
 * only after `flush`, so the caller holds its answer back while `needsFlush` is set. The caller
 * makes one call at a time. The storage also makes room in a full bucket, and erases deleted
 * records from the file.
 *
 * The files must be on a local disk. Locks and shared memory do not work over a network.
 */

import { isPulsingError } from "../../../base/errors.ts";
import { type Clock, machineOf } from "../../../base/platform/clock.ts";
import { isGranted } from "../../../base/platform/runtime.ts";
import { checkFolderPath, folderOf, type FolderPlace } from "../../../base/platform/folder_path.ts";
import type { Logger } from "../../../base/platform/logger.ts";
import { integer, readOptions } from "../../../base/options.ts";
import { entriesOf, statOf } from "../../../databases/sqlite/files.ts";
import type {
  Backend,
  BucketOpening,
  ReadLimits,
  RecordBatch,
  StorageUpkeep,
  StoredBatch,
  TableChanges,
} from "../storage.ts";
import { claimBucket, type ClaimedBucket, reclaimBucket } from "./claim.ts";
import { type BucketFiles, queuePathOf, simulatedFiles, SqliteFiles } from "./files.ts";
import { TimeSlice } from "../../../base/platform/time_slice.ts";
import { committedByAll, type GroupOffsets } from "../group_offsets.ts";
import type {
  ClosableFiles,
  CommittingTable,
  LockedStorage,
  LoneOpening,
} from "../storage_extensions.ts";
import { noRoom, NOT_OWNER, storageError } from "../storage_error.ts";
import { isIntact, type SqliteBatches, SqliteGroups, SqliteTable } from "./tables.ts";
import { type Connection, statementsOf } from "../../../databases/sqlite/connection.ts";
import { StrayCopies } from "../../../databases/sqlite/erasing.ts";
import { DiskReserve } from "../../../databases/sqlite/disk_reserve.ts";
import { diskFull, isBusy, isFull, sqliteFailure } from "../../../databases/sqlite/errors.ts";
import { retry } from "../../../base/platform/backoff.ts";

const PAGE_BYTES = 4_096;
/** The smallest `maxBytes`: enough for the empty tables and some batches. */
const OPTIONS = { maxBytes: integer(65_536) };

/**
 * Opens a bucket in `<storagePath>/<queue>/`, and creates its files if there are none.
 *
 * `backendOptions.maxBytes` limits the file of each bucket, rounded down to 4 KiB; without it only
 * the disk is a limit. A full bucket first deletes what all its groups have committed. If a batch
 * still does not fit, it is refused as a whole, and can be put again later. In a bucket with jobs
 * it limits the records only, and the state of the jobs comes on top.
 *
 * @throws {PulsingRuntimeError} kind `"storage-in-use"`: another process has the bucket open, and
 * its node may be alive; `"storage-corrupt"`: durable records are damaged or missing;
 * `"storage-failed"`: the files cannot be created or written. The messages say what to do.
 */
export const openSqliteBucket: Backend = async (opening) => {
  const { backendOptions, queue, bucketId } = opening;
  const maxPages = maxPagesOf(backendOptions);
  const stem = queuePathOf(opening, queue, `bucket_${bucketId}`);
  try {
    return await afterOthers(opening.clock, () => open(stem, opening, maxPages));
  } catch (error) {
    throw explained("open", opening, `${stem}.sqlite`, error);
  }
};

/** How long another process may write before this one gives up. */
const BUSY_MS = 5_000;
const RETRY_MS = 10;

/**
 * How long writes trust that the files were not replaced. On Linux, a `stat` of the "-wal" file
 * before each durable write made that write 40 % slower.
 */
const TRUST_MS = 20;

/** How many batches a full bucket deletes before it tries again. */
const EVICTED_BATCHES = 16;

/** Leases, retries and ids fit into this. The copy of a record in a dead letter may not. */
const SMALL_ROW_BYTES = 512;

/** The size limit of a file that SQLite has by default. */
const MAX_PAGES = 4_294_967_294;

/** Whether a storage may have a queue. Without the permission to look, its opening explains why. */
export function mayHaveQueue(place: FolderPlace, queue: string): boolean {
  const path = queuePathOf(place, queue);
  return !isGranted({ name: "read", path }) || entriesOf(path).length > 0;
}

/** Checks the path that a user gives for a queue's folder, and makes it absolute. */
export function checkedFolderOf(place: FolderPlace, logger: Logger): string {
  checkFolderPath('"storagePath"', place, logger);
  return folderOf("queues", place);
}

/** Tries to open a bucket once. Closes its files if that fails. */
async function open(
  stem: string,
  opening: BucketOpening,
  maxPages: number | undefined,
): Promise<SqliteStorage> {
  const simulated = machineOf(opening.clock)?.storage;
  const files = simulated === undefined ? new SqliteFiles(stem) : simulatedFiles(stem, simulated);
  try {
    const claimed = claimBucket(files, opening);
    // The last owner may have left commits that have not reached the disk. This syncs them.
    await files.inherit(opening.clock);
    return new SqliteStorage(opening, files, claimed, maxPages);
  } catch (error) {
    // A normal close would merge the "-wal" file into the damaged one. `abandon` changes neither.
    if (isPulsingError(error, "storage-corrupt")) files.abandon();
    else files[Symbol.dispose]();
    throw error;
  }
}

function maxPagesOf(options: Readonly<Record<string, unknown>>): number | undefined {
  const { maxBytes } = readOptions('the backend "sqlite"', options, OPTIONS);
  return maxBytes === undefined ? undefined : Math.floor(maxBytes / PAGE_BYTES);
}

/** One bucket in its open file. */
class SqliteStorage implements LockedStorage {
  /** This node, if it is a lone owner. */
  readonly loneOwner: string | undefined;
  /** The owner before this one, if it had no address and has certainly ended. */
  readonly endedOwner: string | undefined;
  readonly upkeep: StorageUpkeep = {
    start: () => this.#batches.start,
    commits: () =>
      this.#closedCommits ??
        this.#read("list the groups of", () => this.#groups.all()),
    forget: (name) => this.#delete("remove a group of", () => this.#groups.forget(name)),
    trim: (offset) => this.#trim(offset),
    destroy: () =>
      this.#delete("remove", () => {
        this.#isClosed = true;
        this.#strays?.close();
        this.#files.destroy();
      }),
  };
  /**
   * Closes the files of an unused bucket. The caller flushes before `close`, and calls `open`
   * before it uses more than the start, the end and the commits.
   */
  readonly files: ClosableFiles = {
    unlockedPath: () => this.#files.markPath,
    mayOpenMore: () => this.#files.canSync && !this.#files.hasSynced,
    areClosed: () => this.#closedCommits !== undefined,
    close: () => {
      const isErased = this.#strays?.close() ?? true;
      this.#strays = undefined;
      if (!isErased) return this.#eraseAfter("delete");
      this.#closedCommits = this.upkeep.commits();
      this.#closeFiles();
    },
    open: () =>
      afterOthers(this.#opening.clock, () => this.#reopen())
        .catch((error) => Promise.reject(this.#explained("open", error))),
  };
  readonly #opening: BucketOpening;
  /** The size limit of the file, if it has one. */
  readonly #maxPages: number | undefined;
  readonly #epoch: number;
  /** Refuses growth on a nearly full disk, so that there is still room to finish and delete. */
  readonly #reserve: DiskReserve;
  #files: BucketFiles;
  #sql: Connection["sql"];
  #batches: SqliteBatches;
  #groups: SqliteGroups;
  /** The state of jobs. It is prepared when it is first needed after the files were opened. */
  #table: SqliteTable | undefined = undefined;
  /** Set while the files are closed and the storage is not: what was committed. */
  #closedCommits: GroupOffsets | undefined = undefined;
  #end: number;
  /** The size limit of the batches, if the file as a whole has none. */
  #maxBatchBytes: number | undefined = undefined;
  /**
   * Decides when the file is rebuilt to erase copies of deleted rows. The first delete creates it.
   */
  #strays: StrayCopies | undefined = undefined;
  /** The end that was last written to the file "durable". */
  #markedEnd: number | undefined = undefined;
  #isClosed = false;
  /** Whether something was written that may not have reached the disk. */
  #isDirty = false;
  /** After a failed sync, only the next opening can tell what is stored. */
  #hasSyncFailed = false;
  #trustedUntil = -Infinity;

  constructor(opening: LoneOpening, files: BucketFiles, claimed: ClaimedBucket, maxPages?: number) {
    const { batches, epoch, end } = claimed;
    this.loneOwner = opening.isLone ? opening.nodeId : undefined;
    this.endedOwner = claimed.endedOwner;
    this.#opening = opening;
    this.#maxPages = maxPages;
    this.#files = files;
    this.#sql = statementsOf(files.database);
    this.#batches = batches;
    this.#groups = new SqliteGroups(files.database, epoch);
    this.#epoch = epoch;
    this.#end = end;
    this.#reserve = new DiskReserve(files.path, opening.clock, () => this.#files.database);
    this.#configure(files);
    this.#markDurable();
    this.#markLoneOwner(opening.nodeId);
    if (batches.start > 0) this.#eraseAfter("change"); // the last owner may have been killed
  }

  get end(): number {
    return this.#end;
  }

  get needsFlush(): boolean {
    return this.#isDirty;
  }

  append(batch: RecordBatch): void | Promise<void> {
    return this.#change("append to", () => {
      if (!this.#add(batch)) throw this.#notOwner("append to");
      this.#end += batch.count;
    });
  }

  /**
   * Returns the batches before a damaged one. A read that begins with a damaged batch fails: the
   * error says at which offset to continue.
   */
  read(offset: number, limits: ReadLimits): readonly StoredBatch[] {
    if (this.#hasSyncFailed) throw this.#notOwner("read from");
    const found: StoredBatch[] = [];
    try {
      this.#readInto(found, offset, limits);
    } catch (error) {
      if (found.length === 0) throw this.#explained(`read offset ${offset} of`, error);
    }
    return found;
  }

  /** Waits for the disk once. Includes what was appended before the bucket was last opened. */
  flush(): void | Promise<void> {
    if (!this.#isDirty) return;
    return this.#write("flush", () => {
      const isGone = this.#isClosed && !this.#files.areInPlace(); // closing does not refuse that
      if (isGone || !this.#files.canSync) return this.#flushByCommit();
      return this.#sync();
    });
  }

  commit(group: string, offset: number): void | Promise<void> {
    return this.#change("commit to", () => {
      if (!this.#groups.commit(group, offset)) throw this.#notOwner("commit to");
    });
  }

  committed(group: string): number {
    if (this.#hasSyncFailed) throw this.#notOwner("read a group of");
    return this.#read("read a group of", () => this.#groups.committed(group));
  }

  async openStateTable(): Promise<CommittingTable> {
    const { clock, backendOptions: { maxBytes } } = this.#opening;
    const verb = "keep the jobs of";
    // Finishing jobs is what frees a full bucket, so their state must always fit.
    if (maxBytes !== undefined) this.#maxBatchBytes = Number(maxBytes);
    const table = () => this.#table ??= new SqliteTable(this.#files.database, this.#epoch);
    await afterOthers(clock, () => {
      this.#files.database.exec(`PRAGMA max_page_count = ${MAX_PAGES}`);
      table();
    }).catch((error) => Promise.reject(this.#explained(verb, error)));
    const write = (changes: TableChanges, writeMore?: () => void) =>
      this.#change(verb, () => {
        if (!this.#hasRoomForRows(changes)) throw diskFull();
        if (!table().write(changes, writeMore)) throw this.#notOwner(verb);
      });
    return {
      get: (key) => this.#read(verb, () => table().get(key)),
      range: (from, to, limit) => this.#read(verb, () => table().range(from, to, limit)),
      write: (changes) => write(changes),
      writeAndCommit: (changes, { group, offset }) =>
        write(changes, () => this.#groups.commit(group, offset)),
      eraseDeleted: () => this.#eraseAfter("delete"),
    };
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    try {
      if (!this.#hasSyncFailed) await this.flush();
    } finally {
      this.#strays?.close();
      if (this.#closedCommits === undefined) this.#closeFiles();
    }
  }

  #closeFiles(): void {
    // `signal` aborts when the node shuts down.
    // The workers of a node that lives on keep their jobs, although the lock is free.
    if (!this.#opening.signal?.aborted) this.#markLoneOwner("");
    this.#files[Symbol.dispose]();
  }

  #reopen(): void {
    // Opening would create the files of a bucket that another program has removed.
    if (statOf(this.#files.path) === undefined) throw this.#notOwner("open");
    using opened = new DisposableStack();
    const files = opened.use(new SqliteFiles(this.#files.stem));
    const batches = reclaimBucket(files, this.#opening, { epoch: this.#epoch, end: this.#end });
    if (batches === undefined) throw this.#notOwner("open");
    this.#configure(files);
    this.#groups = new SqliteGroups(files.database, this.#epoch);
    opened.move();
    this.#files = files;
    this.#batches = batches;
    this.#table = undefined;
    this.#sql = statementsOf(files.database);
    this.#closedCommits = undefined;
    this.#markLoneOwner(this.#opening.nodeId);
  }

  #configure({ database }: BucketFiles): void {
    if (this.#maxPages !== undefined && this.#maxBatchBytes === undefined) {
      database.exec(`PRAGMA max_page_count = ${this.#maxPages}`);
    }
    database.exec("PRAGMA synchronous = NORMAL"); // only `flush` waits for the disk
  }

  /**
   * Appends a batch; `false` if the bucket was opened again. A full bucket deletes what all groups
   * have committed.
   *
   * @throws {PulsingRuntimeError} kind `"limit-exceeded"`: the batch still exceeds `maxBytes`.
   */
  #add(batch: RecordBatch): boolean {
    const { maxBytes } = this.#opening.backendOptions;
    const limit = this.#maxBatchBytes;
    // `committedByAll` is 0 without a group, or if one has readers but has never committed. Nothing
    // is deleted then.
    let lacksDisk: boolean;
    do {
      lacksDisk = false;
      // `continue` goes to the loop's condition, which deletes some batches or gives up.
      if (limit !== undefined && this.#batches.bytes + batch.bytes.length > limit) continue;
      try {
        if (this.#hasRoomFor(batch)) return this.#batches.add(this.#end, batch);
        lacksDisk = true;
      } catch (error) {
        if (maxBytes === undefined || !isFull(error)) throw error;
      }
    } while (
      maxBytes !== undefined &&
      this.#deleteDone(committedByAll(this.#groups.all()), EVICTED_BATCHES)
    );
    if (lacksDisk) throw diskFull();
    const failure = noRoom(`"${this.#files.path}", or its disk,`, {
      canFit: batch.bytes.length < Number(maxBytes),
    });
    throw storageError("append to", this.#opening, failure);
  }

  #hasRoomFor({ bytes: { length: bytes } }: RecordBatch): boolean {
    const reserve = this.#reserve;
    const describe = () => ({ kind: reserve.isFileSmall ? "progress" : "backlog", bytes } as const);
    return reserve.admits(bytes, describe);
  }

  /** Only large rows count, so that dead letters cannot take the room that their removal needs. */
  #hasRoomForRows(changes: TableChanges): boolean {
    let bytes = 0;
    for (const value of changes.values()) {
      if (value !== undefined && value.length > SMALL_ROW_BYTES) bytes += value.length;
    }
    return this.#reserve.admits(bytes, () => ({ kind: "note", bytes }));
  }

  /** Deletes in steps, so that it needs little room on the disk, and other work goes on. */
  async #trim(offset: number): Promise<void> {
    const slice = new TimeSlice(this.#opening.clock);
    for (;;) {
      const { start } = this.#batches;
      await this.#delete("trim", () => this.#deleteDone(offset));
      if (this.#batches.start === start || this.#batches.start >= offset) return;
      await slice.pause();
    }
  }

  /** Deletes some of the batches that end at `done` or before it; `false` if it deletes none. */
  #deleteDone(done: number, maxBatches?: number): boolean {
    const hasDeleted = this.#batches.deleteDone(done, this.#reserve.stepBytes, maxBatches);
    if (hasDeleted) this.#eraseAfter("delete");
    return hasDeleted;
  }

  /** Plans to remove what is deleted from SQLite's log, and from the unused space of its pages. */
  #eraseAfter(write: "delete" | "change"): void {
    const { clock } = this.#opening;
    if (machineOf(clock) !== undefined || this.#isClosed) return; // a simulated disk has no pages
    this.#strays ??= new StrayCopies(clock, {
      emptyLog: () => this.#erase(() => this.#files.emptyWal()),
      rebuild: () => this.#erase(() => this.#files.rebuild()),
    });
    this.#strays.after(write);
  }

  /** Returns `false` if another process is in the way. */
  #erase(step: () => boolean | void): boolean {
    const { path: file } = this.#files;
    try {
      return step() ?? true;
    } catch (error) {
      if (isBusy(error)) return false;
      this.#opening.logger.warn("deleted records cannot be erased from a file", { file, error });
      return true;
    }
  }

  #readInto(found: StoredBatch[], offset: number, limits: ReadLimits): void {
    let next = Math.max(offset, this.#batches.start);
    let records = 0;
    let length = 0;
    // A batch that cannot fit is not read, since it may be large.
    const hasRoom = () => found.length === 0 || (records < limits.records && length < limits.bytes);
    while (next < this.#end && hasRoom()) {
      // The last batch that begins at `next` or before it.
      const row = this.#batches.find(next);
      const behind = row === undefined ? 0 : row.offset + row.count;
      if (row === undefined || behind <= next || !isIntact(row)) throw this.#damaged(next);
      records += behind - next;
      length += row.bytes.length;
      if (found.length > 0 && (records > limits.records || length > limits.bytes)) return;
      found.push({ offset: row.offset, count: row.count, bytes: row.bytes });
      next = behind;
    }
  }

  #read<R>(verb: string, work: () => R): R {
    try {
      return work();
    } catch (error) {
      throw this.#explained(verb, error);
    }
  }

  /** Refuses a former owner, even if there is nothing to delete. */
  #delete(verb: string, work: () => void): void | Promise<void> {
    return this.#change(verb, () => {
      if (!this.#countFlush()) throw this.#notOwner(verb);
      work();
    });
  }

  #change(verb: string, commit: () => void): void | Promise<void> {
    return this.#write(verb, () => {
      // It runs `commit` at once, and rethrows its error. Only `admits` refuses a write.
      this.#reserve.commit(commit);
      this.#isDirty = !this.#isClosed; // `destroy` leaves nothing to flush
    });
  }

  async #sync(): Promise<void> {
    try {
      await this.#files.logSync(this.#opening.clock).syncCommit();
      // Do not overwrite the durable offset that a later owner has noted. With "always", the write
      // has just shown that there is none, and asking again is a tenth of the CPU time of a put.
      const isOwner = () => this.#opening.durability === "always" || this.#isOwner();
      if (this.#end !== this.#markedEnd && isOwner()) this.#markDurable();
      this.#isDirty = false;
    } catch (error) {
      this.#hasSyncFailed = true;
      throw this.#explained("sync", error);
    }
  }

  /**
   * A transaction that waits for the disk makes all earlier ones durable as well. If nothing
   * changes here, another node has opened the bucket, and its opening was such a transaction.
   */
  #flushByCommit(): void {
    const { database } = this.#files;
    database.exec("PRAGMA synchronous = FULL");
    try {
      if (this.#countFlush()) this.#markDurable();
    } finally {
      database.exec("PRAGMA synchronous = NORMAL");
    }
    this.#isDirty = false;
  }

  /** Writes at once if no other process does. While this node owns the bucket, none does. */
  #write(verb: string, work: () => void | Promise<void>): void | Promise<void> {
    if (this.#hasSyncFailed) throw this.#notOwner(verb);
    try {
      this.#checkFiles(verb);
      return work();
    } catch (error) {
      if (!isBusy(error)) throw this.#explained(verb, error);
    }
    return afterOthers(this.#opening.clock, work).catch((error) => {
      throw this.#explained(verb, error);
    });
  }

  /**
   * Refuses a write that would go to files which nobody else can find.
   *
   * SQLite itself deletes the "-wal" file once this process has lost its locks; see
   * `databases/sqlite/connection.ts`. After `"not-owner"` the bucket is opened again, with new
   * locks.
   */
  #checkFiles(verb: string): void {
    const { clock, logger } = this.#opening;
    const files = this.#files;
    const now = clock.now();
    // A flush promises durability, so it looks for deleted files even within `TRUST_MS`.
    const isDurable = verb === "flush";
    if (this.#isClosed || (now < this.#trustedUntil && (!isDurable || files.exist()))) return;
    this.#trustedUntil = files.areInPlace() ? now + TRUST_MS : now;
    if (now < this.#trustedUntil) return;
    // A later owner may have removed the bucket.
    if (this.#isOwner()) {
      // Saves what is in the deleted "-wal" file. Throws if the main file is gone or replaced.
      files.rescue();
      const message =
        'a "-wal" file was deleted, so its bucket is opened again: leave its folder alone';
      logger.warn(message, { file: files.path });
    }
    throw this.#notOwner(verb);
  }

  #isOwner(): boolean {
    return this.#sql("SELECT 1 FROM bucket WHERE epoch = ?").get(this.#epoch) !== undefined;
  }

  /** Makes a write that changes nothing of value; `false` if the bucket was opened again. */
  #countFlush(): boolean {
    const update = "UPDATE bucket SET flushes = flushes + 1 WHERE epoch = ?";
    return this.#sql(update).run(this.#epoch).changes !== 0;
  }

  /**
   * Writes the mark to a second file: the offset below which all records have reached the disk. A
   * failure is only logged.
   *
   * Without the mark, lost records may go unnoticed after a crash, but nothing else fails.
   */
  #markDurable(): void {
    try {
      this.#files.writeMark(this.#end);
      this.#markedEnd = this.#end;
    } catch (error) {
      const { path: file } = this.#files;
      this.#opening.logger.warn("how far a log is durable cannot be written down", { file, error });
    }
  }

  #markLoneOwner(nodeId: string): void {
    if (this.loneOwner === undefined) return;
    try {
      this.#files.writeLoneOwner(nodeId);
    } catch (error) {
      const { path: file } = this.#files;
      this.#opening.logger.warn("the owner of a bucket cannot be written down", { file, error });
    }
  }

  #notOwner(verb: string): Error {
    return storageError(verb, this.#opening, NOT_OWNER);
  }

  #damaged(offset: number): Error {
    const next = this.#batches.nextAfter(offset) ?? this.#end;
    return storageError(`read offset ${offset} of`, this.#opening, {
      kind: "storage-corrupt",
      retryable: false,
      state: `its batch in "${this.#files.path}" is damaged, restore it or read on from ${next}`,
    });
  }

  #explained(verb: string, error: unknown): Error {
    return explained(verb, this.#opening, this.#files.path, error);
  }
}

/** Runs work that needs exclusive access. Repeats it while another process is writing. */
export function afterOthers<T>(clock: Clock, work: () => T | Promise<T>): Promise<T> {
  const deadline = clock.now() + BUSY_MS;
  const shouldRetry = (error: unknown) => isBusy(error) && clock.now() < deadline;
  return retry(work, { clock, pauses: RETRY_MS, shouldRetry });
}

/** Turns an error of SQLite into one that says what to do. */
export function explained(
  verb: string,
  opening: BucketOpening,
  path: string,
  error: unknown,
): Error {
  if (isPulsingError(error)) return error;
  const sizeOption = opening.backendOptions["maxBytes"] === undefined ? undefined : "maxBytes";
  return storageError(verb, opening, sqliteFailure(path, error, sizeOption), error);
}
