/**
 * The files in which the backend "sqlite" keeps one bucket of a queue.
 *
 * ```text
 * bucket_0.sqlite    the log; while it is open, "-wal" and "-shm" beside it belong to it
 * bucket_0.lock      locked by the process that has the bucket open, for as long as it lives
 * bucket_0.lock1 …   take the place of a lock that could not be deleted; the last one counts
 * bucket_0.durable   the offset below which all records have reached the disk, as text; then the
 *                    id of an owner without an address, unless it has closed the bucket and
 *                    lives on
 * ```
 *
 * `SqliteFiles` opens, locks and deletes them, and notices when they were deleted or
 * replaced while open. "The log" is the database file here, not SQLite's "-wal" file.
 */

import {
  closeSync,
  constants,
  existsSync,
  fstatSync,
  openSync,
  readSync,
  realpathSync,
  rmdirSync,
  rmSync,
  unlinkSync,
  writeSync,
} from "node:fs";
import { dirname, join } from "node:path";
import process from "node:process";
import { DatabaseSync, type StatementSync } from "node:sqlite";
import { guardCheckpoints } from "../../../databases/sqlite/checkpoints.ts";
import { emptyLog, rebuildIfSmall } from "../../../databases/sqlite/erasing.ts";
import { fileGone, isBusy } from "../../../databases/sqlite/errors.ts";
import {
  createPrivately,
  inodeOf,
  openDatabase,
  OWNER_ONLY,
  statOf,
  storedName,
  syncFolder,
} from "../../../databases/sqlite/files.ts";
import { folderOf, type FolderPlace } from "../../../base/platform/folder_path.ts";
import { safeName } from "../bucket_name.ts";
import { canSyncLog, LogSync, markerPathOf } from "../../../databases/sqlite/log_sync.ts";
import type { Clock } from "../../../base/platform/clock.ts";
import type { SimulatedStorage } from "../../../base/platform/simulated_machine.ts";

/** An open SQLite file. */
export type Database = DatabaseSync;

/** A prepared statement. */
export type Statement = StatementSync;

/** The length of the offset in the file "durable": enough for every offset. */
const MARK_DIGITS = 16;
/** The length of the node id behind it. */
const OWNER_DIGITS = 32;

/** A rebuild gives space back, but stops the event loop. A node may have many buckets. */
const MAX_REBUILT_BYTES = 1_048_576;

/** The id of this process, for error messages. */
export const processId: number = process.pid;

/** The absolute path of a queue's folder, or of a name in it. */
export function queuePathOf(place: FolderPlace, queue: string, name: string = ""): string {
  const folder = folderOf("queues", place);
  return join(folder, storedName(folder, safeName(queue)), name);
}

/** The files of a bucket, on a real disk or a simulated one. */
export type BucketFiles = Pick<SqliteFiles, keyof SqliteFiles>;

/** Makes an empty database that has no file. */
function memoryDatabase(): Database {
  return new DatabaseSync(":memory:");
}

/** The open files of one bucket. */
export class SqliteFiles implements Disposable {
  /** The path without an extension. */
  readonly stem: string;
  /** The path of the log. */
  readonly path: string;
  /** The path of the file "durable". */
  readonly markPath: string;
  /** The open log. */
  readonly database: Database;
  /** Only a faulty SQLite has it. It is closed first, since it would leave the "-wal" file. */
  readonly #reader: Database | undefined;
  readonly #lockPath: string;
  readonly #remove: typeof rmSync;
  readonly #mark: number;
  /** The inode of the log that was opened. */
  readonly #inode: string | undefined;
  /** Whether there was a "-wal" file before the opening: the last owner has not closed the log. */
  readonly #wasLeftOpen: boolean;
  #lock: Database | undefined;
  /** The inode of the "-wal" file when the bucket was locked. */
  #walInode: string | undefined;
  #canSync = false;
  #sync: LogSync | undefined = undefined;

  /**
   * Opens the files, and creates missing ones with their folder.
   *
   * @param remove Deletes a lock file.
   */
  constructor(stem: string, remove: typeof rmSync = rmSync) {
    this.stem = stem;
    this.path = `${stem}.sqlite`;
    this.markPath = `${stem}.durable`;
    this.#lockPath = `${stem}.lock`;
    this.#remove = remove;
    this.#wasLeftOpen = existsSync(`${this.path}-wal`);
    using opened = new DisposableStack();
    this.database = opened.use(openDatabase(this.path));
    this.#inode = inodeOf(statOf(this.path));
    // This comes before any query, whose error would not name a read-only disk.
    this.#mark = openSync(this.markPath, constants.O_RDWR | constants.O_CREAT, OWNER_ONLY);
    opened.adopt(this.#mark, closeSync);
    this.#reader = guardCheckpoints(this.database, this.path);
    opened.move();
  }

  /**
   * Locks the bucket for this process.
   *
   * The operating system releases the lock when the process ends, even if it is killed.
   *
   * Call it after the log has been read, so that its "-wal" file exists, and not again once it has
   * succeeded. Disposing of the files releases the lock.
   *
   * @returns `false` if another living process has the lock, or has deleted the open files.
   */
  lock(path: string = this.#lockPaths()[0]): boolean {
    this.#reader?.exec("PRAGMA schema_version"); // opens the "-wal" file
    createPrivately(path);
    const lock = new DatabaseSync(path);
    try {
      lock.exec("PRAGMA journal_mode = MEMORY; BEGIN EXCLUSIVE");
    } catch (error) {
      lock.close();
      if (isBusy(error)) return false;
      throw error;
    }
    this.#walInode = inodeOf(statOf(`${this.path}-wal`));
    this.#canSync = this.#walInode !== undefined && canSyncLog(this.path);
    const isThere = this.#isInPlace() && fstatSync(this.#mark).nlink !== 0;
    if (isThere) this.#lock = lock;
    else lock.close();
    return isThere;
  }

  /**
   * Takes over the lock of another process.
   *
   * Deletes the file and locks a new one of that name. The other process keeps its lock on the
   * deleted file. Windows deletes no open file, so there the next name is locked instead.
   */
  seizeLock(): boolean {
    const paths = this.#lockPaths();
    try {
      this.#remove(paths[0], { force: true });
    } catch {
      return this.lock(`${this.#lockPath}${paths.length}`);
    }
    return this.lock(paths[0]);
  }

  /** Whether {@link SqliteFiles.logSync} can be used. If not, SQLite must sync its commits. */
  get canSync(): boolean {
    return this.#canSync;
  }

  /** Whether the file for syncs is open. */
  get hasSynced(): boolean {
    return this.#sync !== undefined;
  }

  /** Makes what the last owner has left durable, even if one of its syncs has failed. */
  inherit(clock: Clock): void | Promise<void> {
    if (!this.canSync || !this.#wasLeftOpen) return;
    const sync = this.logSync(clock);
    sync.inherit();
    return sync.wait();
  }

  /** Returns what syncs the "-wal" file. The first call opens it, which takes a descriptor. */
  logSync(clock: Clock): Pick<LogSync, "inherit" | "wait" | "syncCommit"> {
    this.#sync ??= new LogSync(this.database, realpathSync(this.path), clock);
    return this.#sync;
  }

  /** Notices deleted files only, and costs less than {@link SqliteFiles.areInPlace}. */
  exist(): boolean {
    return existsSync(this.path) && existsSync(`${this.path}-wal`);
  }

  /** Whether the open files are still the ones that others find. SQLite does not notice if not. */
  areInPlace(): boolean {
    return this.#isInPlace() && inodeOf(statOf(`${this.path}-wal`)) === this.#walInode;
  }

  /**
   * Saves what is in a deleted "-wal" file, which can still be read here.
   *
   * @throws If the log itself was deleted or replaced.
   */
  rescue(): void {
    if (!this.#isInPlace()) throw fileGone();
    if (statOf(`${this.path}-wal`) === undefined) emptyLog(this.database);
  }

  /** Reads the offset below which all records have reached the disk; 0 if there is none. */
  readMark(): number {
    const text = new Uint8Array(MARK_DIGITS);
    readSync(this.#mark, text, 0, MARK_DIGITS, 0);
    return Number.parseInt(new TextDecoder().decode(text), 10) || 0;
  }

  /**
   * Stores the offset below which all records have reached the disk.
   *
   * This does not wait for the disk. After a power failure the file may have an older offset; then
   * some lost records go unnoticed.
   */
  writeMark(offset: number): void {
    const text = new TextEncoder().encode(`${offset}`.padStart(MARK_DIGITS, "0"));
    writeSync(this.#mark, text, 0, MARK_DIGITS, 0);
  }

  /**
   * Reads the id of the owner without an address; `""` if there is none. The workers of such a node
   * end with it, so the next owner need not wait for them.
   */
  readLoneOwner(): string {
    const text = new Uint8Array(OWNER_DIGITS);
    const length = readSync(this.#mark, text, 0, OWNER_DIGITS, MARK_DIGITS);
    return new TextDecoder().decode(text.subarray(0, length)).trim();
  }

  /** Overwrites that id in place, which works even while the log is locked or cannot grow. */
  writeLoneOwner(nodeId: string): void {
    const text = new TextEncoder().encode(nodeId.padEnd(OWNER_DIGITS));
    writeSync(this.#mark, text, 0, OWNER_DIGITS, MARK_DIGITS);
  }

  /** Erases deleted rows from the "-wal" file; `false` if another process is using the files. */
  emptyWal(): boolean {
    return !this.#isInPlace() || emptyLog(this.database);
  }

  /** Erases the stray copies of deleted rows from a small log. */
  rebuild(): void {
    if (this.#isInPlace()) rebuildIfSmall(this.database, MAX_REBUILT_BYTES);
  }

  /**
   * Closes the files, and leaves a damaged log exactly as it is on the disk.
   *
   * SQLite merges the "-wal" file into the log and deletes it when the last connection closes, even
   * if the log is damaged. A read-only connection does not, so one is closed last.
   */
  abandon(): void {
    using last = new DatabaseSync(this.path, { readOnly: true });
    last.exec("SELECT count(*) FROM sqlite_schema");
    this[Symbol.dispose]();
  }

  /**
   * Closes and deletes the files, and their folder if no other bucket is left in it. Like
   * `abandon`, it takes the place of disposing.
   */
  destroy(): void {
    this.#sync?.close();
    this.#reader?.close();
    this.database.close();
    closeSync(this.#mark);
    try {
      // The mark goes first: without its log it would report lost records.
      rmSync(this.markPath, { force: true });
      // On Windows, Node's `rmSync` reports a file in use as a missing permission.
      if (existsSync(this.path)) unlinkSync(this.path);
      for (const path of [`${this.path}-wal`, `${this.path}-shm`, markerPathOf(this.path)]) {
        rmSync(path, { force: true });
      }
      syncFolder(dirname(this.path));
    } finally {
      this.#lock?.close(); // not earlier, or another process could write to files that then vanish
    }
    try {
      for (const path of this.#lockPaths()) this.#remove(path, { force: true });
      rmdirSync(dirname(this.path));
    } catch {
      // Another process has a lock file open, or the folder has other files.
    }
  }

  /** Closes the files and releases the lock. */
  [Symbol.dispose](): void {
    this.#sync?.close();
    this.#reader?.close();
    this.database.close();
    this.#lock?.close();
    closeSync(this.#mark);
  }

  /** `statOf` and `inodeOf` return `undefined` for a missing file. Other errors are thrown. */
  #isInPlace(): boolean {
    return this.#inode !== undefined && this.#inode === inodeOf(statOf(this.path));
  }

  /** The lock files, beginning with the one that counts. */
  #lockPaths(): [string, ...string[]] {
    const paths: [string, ...string[]] = [this.#lockPath];
    for (;;) {
      const next = `${this.#lockPath}${paths.length}`;
      if (!existsSync(next)) return paths;
      paths.unshift(next);
    }
  }
}

/**
 * Stands in for the files of a bucket on a simulated node of a `TestCluster`.
 *
 * The file "durable" is left out. It reveals damage to durable records, which a simulated disk
 * never causes.
 *
 * @param stem The path without an extension.
 */
export function simulatedFiles(stem: string, storage: SimulatedStorage): BucketFiles {
  const path = `${stem}.sqlite`;
  const database = storage.openDatabase(path, memoryDatabase);
  let held: Disposable | undefined;
  const lock = () => {
    held = storage.lock(path);
    return held !== undefined;
  };
  const close = () => {
    database.close();
    held?.[Symbol.dispose]();
  };
  return {
    stem,
    path,
    markPath: `${stem}.durable`,
    database,
    lock,
    seizeLock() {
      storage.breakLock(path);
      return lock();
    },
    canSync: false,
    hasSynced: false,
    inherit() {},
    logSync: () => ({ inherit() {}, wait() {}, syncCommit() {} }),
    exist: () => true,
    areInPlace: () => true,
    rescue() {},
    readMark: () => 0,
    writeMark() {},
    readLoneOwner: () => "",
    writeLoneOwner() {},
    emptyWal: () => true,
    rebuild() {},
    abandon: close,
    destroy() {
      close();
      storage.removeDatabase(path);
    },
    [Symbol.dispose]: close,
  };
}
