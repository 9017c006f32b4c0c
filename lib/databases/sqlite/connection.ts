/**
 * A connection to a SQLite file, with its transactions and cached statements.
 *
 * It notices when its files are unlocked, replaced or deleted under it. If the locks or the
 * write-ahead log ("the log") are lost, `check` opens the files again. If the database itself is
 * gone, it throws.
 *
 * SQLite notices none of this. A process loses its POSIX locks on a file when it closes any
 * descriptor of that file, as a copy of the folder does. The next process that closes the database
 * then takes itself for the last one and deletes the log, with all that is committed to it later.
 *
 * A write is `check`, a transaction, `confirm` and `makeDurable`. Until that last wait all of it is
 * synchronous, so the users of a shared connection never meet within a transaction.
 */

import { realpathSync } from "node:fs";
import { DatabaseSync, type SQLInputValue, type StatementSync } from "node:sqlite";
import type { Clock } from "../../base/platform/clock.ts";
import type { SqliteDatabase } from "../../base/platform/simulated_machine.ts";
import { guardCheckpoints } from "./checkpoints.ts";
import { emptyLog } from "./erasing.ts";
import { fileGone, rollBack } from "./errors.ts";
import { type FileFacts, identityOf, inodeOf, LockProbe, openDatabase, statOf } from "./files.ts";
import { canSyncLog, LogSync } from "./log_sync.ts";

/** A real or simulated database in WAL mode. */
export interface Connection {
  /** The database may be another object after {@link Connection.check}. */
  readonly database: DatabaseSync;
  /** Prepares a statement once. */
  sql(text: string): StatementSync;
  /**
   * Makes sure that the files are still the ones that other processes see, or opens them again.
   *
   * @returns What was wrong, if they were opened again.
   * @throws If the database itself is gone.
   */
  check(): string | undefined;
  /**
   * Must follow each commit.
   *
   * @throws If the commit may have gone to files that nobody else sees.
   */
  confirm(): void;
  /**
   * Makes everything durable that was committed or read so far, also what others have committed.
   *
   * @param after With `"commit"`, the last use of the database must be a confirmed commit.
   * @returns A promise only if it has to wait for a slow disk.
   * @throws If the sync fails; it may also reject.
   */
  makeDurable(after: "commit" | "read"): void | Promise<void>;
  /**
   * Returns a text that stays the same only while nobody but this user of the connection writes, or
   * `undefined` if it cannot tell. It must follow {@link Connection.check}.
   */
  writeMark?(): string | undefined;
  /** Closes the database at once. Returns a promise if a sync is still running. */
  close(): void | Promise<void>;
}

/** Leaves the sync after a commit to {@link LogSync}. */
const LEAVE_SYNCS = "PRAGMA synchronous = NORMAL";

/** Checks a database that was just opened, and puts it into WAL mode with durable commits. */
export type SetUp = (database: DatabaseSync) => void;

interface OpenFiles {
  readonly database: DatabaseSync;
  /**
   * A read-only connection that is closed last. If the last connection to close can write, it
   * copies its log into the file and deletes the log by name, which destroys data if the locks were
   * lost. On a faulty SQLite it also guards the checkpoints.
   */
  readonly reader: DatabaseSync;
  readonly sql: Connection["sql"];
  /** The inodes of the "-wal" and "-shm" files. */
  readonly log: string | undefined;
  readonly index: string | undefined;
  readonly locks: LockProbe;
  /** `undefined` if SQLite syncs each commit itself. */
  readonly sync: LogSync | undefined;
  /** The last `data_version` that was seen. It changes when another connection commits. */
  version?: unknown;
}

/** The open connections, by file. SQLite locks a file again only after all of them have closed. */
const shared = new Map<string | undefined, GuardedConnection>();

/** Opens or creates a database. All users in this thread share a connection, and each closes it. */
export function openGuarded(path: string, setUp: SetUp, clock: Clock): Connection {
  // `identityOf` is the same for all paths to a file, and `undefined` if there is no such file.
  const existing = shared.get(identityOf(path));
  return existing?.share(setUp) ?? new GuardedConnection(path, setUp, clock);
}

class GuardedConnection implements Connection {
  readonly #path: string;
  readonly #inode: string | undefined;
  readonly #identity: string | undefined;
  readonly #setUp: SetUp;
  readonly #clock: Clock;
  #files: OpenFiles | undefined;
  #modifiedAt: number;
  #users = 1;
  /** Counts what `data_version` does not show: new users, and changed or reopened files. */
  #epoch = 0;

  constructor(path: string, setUp: SetUp, clock: Clock) {
    this.#files = openFiles(path, setUp, clock);
    this.#clock = clock;
    this.#path = realpathSync(path);
    this.#setUp = setUp;
    const file = statOf(path);
    this.#modifiedAt = Number(file?.mtime);
    this.#inode = inodeOf(file);
    this.#identity = identityOf(path);
    shared.set(this.#identity, this);
  }

  get database(): DatabaseSync {
    return this.#open().database;
  }

  sql(text: string): StatementSync {
    return this.#open().sql(text);
  }

  share(setUp: SetUp): this {
    this.check();
    setUpAgain(this.#open(), setUp);
    this.#users++;
    this.#epoch++;
    return this;
  }

  /** Returns what was wrong, if it has opened the files again. */
  check(): string | undefined {
    const mtimeMs = Number(this.#mainFile().mtime);
    const files = this.#open();
    const isUntouched = mtimeMs === this.#modifiedAt;
    const log = this.#logInode();
    const isSame = log === files.log && inodeOf(statOf(`${this.#path}-shm`)) === files.index;
    if (isSame && files.locks.isLocked) {
      if (isUntouched) return undefined;
      // Mostly a checkpoint. But if the file was overwritten, cached pages must not mix with it.
      this.#epoch++;
      files.database.exec("PRAGMA shrink_memory");
      setUpAgain(files, this.#setUp);
      this.#modifiedAt = mtimeMs;
      return undefined;
    }
    // A deleted log is still open here. Save its commits, unless the main file has changed since.
    if (log === undefined && isUntouched) emptyLog(files.database);
    this.#closeFiles(); // a running sync keeps its own descriptor until it ends
    this.#open();
    return isSame ? "its locks were lost" : "its log was deleted or replaced";
  }

  /** Throws if the last commit may have gone to files that nobody else sees. */
  confirm(): void {
    this.#files?.sync?.noteCommit("own");
    this.#modifiedAt = Number(this.#mainFile().mtime);
    if (this.#logInode() === this.#files?.log) return;
    throw new Error("Cannot confirm the write: the log was deleted meanwhile");
  }

  /** Waits for the sync of the log (`log_sync.ts`). */
  makeDurable(after: "commit" | "read"): void | Promise<void> {
    const files = this.#open();
    // The sync of an own commit covers those of others. Reads need a first version to compare with.
    const isCovered = files.sync === undefined ||
      (after === "commit" && files.version !== undefined);
    if (isCovered) return files.sync?.wait();
    const version = files.sql("PRAGMA data_version").get()?.["data_version"];
    if (version !== files.version) files.sync?.noteCommit("other");
    files.version = version;
    return files.sync?.wait();
  }

  /** The text changes whenever someone else may have written. Call it after `check`. */
  writeMark(): string | undefined {
    if (this.#users > 1) return undefined; // `data_version` ignores the commits of its connection
    return `${this.#epoch} ${this.sql("PRAGMA data_version").get()?.["data_version"]}`;
  }

  close(): void | Promise<void> {
    this.#users--;
    if (this.#users > 0) return;
    shared.delete(this.#identity);
    return this.#closeFiles();
  }

  #mainFile(): FileFacts {
    const file = statOf(this.#path);
    if (file !== undefined && inodeOf(file) === this.#inode) return file;
    // The file may have been moved without its log, which the next new file would discard.
    if (file === undefined && this.#files?.database.isTransaction === false) {
      emptyLog(this.#files.database);
    }
    throw fileGone();
  }

  /** The inode of the file that has the name of the log now. */
  #logInode(): string | undefined {
    const files = this.#files;
    return files?.sync?.isLogInPlace ? files.log : inodeOf(statOf(`${this.#path}-wal`));
  }

  #open(): OpenFiles {
    if (this.#files !== undefined) return this.#files;
    if (this.#users === 0) throw new Error("Cannot use the database: it is closed");
    this.#mainFile();
    this.#files = openFiles(this.#path, this.#setUp, this.#clock);
    return this.#files;
  }

  #closeFiles(): void | Promise<void> {
    const files = this.#files;
    this.#files = undefined;
    this.#epoch++;
    files?.locks.close();
    files?.database.close();
    files?.reader.close();
    return files?.sync?.close();
  }
}

function setUpAgain({ database, sync }: OpenFiles, setUp: SetUp): void {
  setUp(database);
  if (sync !== undefined) database.exec(LEAVE_SYNCS);
}

function openFiles(given: string, setUp: SetUp, clock: Clock): OpenFiles {
  const database = openDatabase(given);
  let reader: DatabaseSync | undefined;
  try {
    reader = guardCheckpoints(database, given);
    setUp(database);
    const path = realpathSync(given);
    reader ??= new DatabaseSync(path, { readOnly: true });
    // A connection takes its locks at its first read.
    for (const one of [database, reader]) one.exec("SELECT count(*) FROM sqlite_schema");
    const log = inodeOf(statOf(`${path}-wal`));
    const index = inodeOf(statOf(`${path}-shm`));
    const canSync = log !== undefined && canSyncLog(path);
    if (canSync) database.exec(LEAVE_SYNCS);
    const sync = canSync ? new LogSync(database, path, clock) : undefined;
    sync?.inherit();
    const locks = new LockProbe([path, `${path}-shm`]);
    return { database, reader, sql: statementsOf(database), log, index, locks, sync };
  } catch (error) {
    database.close();
    reader?.close();
    throw error;
  }
}

/** A simulated statement lacks this method, and returns objects. */
type TupleStatement = StatementSync & { setReturnArrays?(isOn: boolean): void };

/** Prepares each statement of a database once. */
export function statementsOf(database: DatabaseSync): Connection["sql"] {
  const statements = new Map<string, StatementSync>();
  return (text) => {
    let statement = statements.get(text);
    if (statement === undefined) {
      statement = database.prepare(text);
      statements.set(text, statement);
    }
    return statement;
  };
}

/**
 * Reads rows as arrays, and leaves the statement in that mode. Use it for many rows: Deno gives
 * each row object a hidden class of its own, which stays until a full GC.
 */
export function tuplesOf<Row extends readonly unknown[]>(
  statement: TupleStatement,
  ...values: SQLInputValue[]
): Row[] {
  statement.setReturnArrays?.(true);
  const rows = statement.all(...values).map((row) => Array.isArray(row) ? row : Object.values(row));
  return rows as unknown as Row[]; // the caller knows its columns
}

/** Runs a synchronous `write` atomically. If it or the commit throws, nothing is changed. */
export function inTransaction<R>(database: SqliteDatabase, write: () => R): R {
  database.exec("BEGIN IMMEDIATE");
  try {
    const result = write();
    database.exec("COMMIT");
    return result;
  } catch (error) {
    rollBack(database);
    throw error;
  }
}
