/**
 * The SQLite databases of a test cluster.
 *
 * The backend "sqlite" needs files that all nodes reach, so the databases belong to the cluster.
 * Each node writes to them through its own disk, with that disk's faults: a full disk refuses
 * writes, a slow one blocks the node, and a crash can lose the last commit if that did not wait for
 * the disk.
 */

import type { SimulatedStorage, SqliteDatabase } from "../../base/platform/simulated_machine.ts";
import type { NodeClock } from "../time/node_clock.ts";
import type { VirtualDisk } from "./virtual_disk.ts";

/** Finds a statement that writes, by its keywords alone. Values are bound, and so not searched. */
const WRITE = /\b(?:INSERT|UPDATE|DELETE|REPLACE|CREATE|DROP|ALTER)\b/i;
const SYNCHRONOUS = /\bPRAGMA\s+synchronous\s*=\s*(\w+)/i;

/** One use of a database. */
interface Command {
  readonly method: "exec" | "run" | "get" | "all";
  readonly sql: string;
  readonly values: readonly unknown[];
}

/** The databases and locks of all nodes. */
export class SqliteVolume {
  readonly #databases = new Map<string, UndoableDatabase>();
  readonly #locks = new Map<string, { readonly holder: NodeClock }>();

  /**
   * Returns the databases and locks as one process of a node sees them, for `VirtualMachine`.
   * Killing the node kills its `clock`, which frees its locks and fails its connections.
   */
  mount(disk: VirtualDisk, clock: NodeClock): SimulatedStorage {
    return {
      openDatabase: <D extends SqliteDatabase>(path: string, create: () => D) => {
        const database = this.#databases.get(path) ?? new UndoableDatabase(create);
        this.#databases.set(path, database);
        const connection: SqliteDatabase = new Connection(path, database, disk, clock);
        return connection as D; // the contract allows only the members of `SqliteDatabase`
      },
      hasDatabase: (path) => this.#databases.has(path),
      removeDatabase: (path) => {
        this.#databases.get(path)?.close();
        this.#databases.delete(path);
      },
      lock: (path) => {
        if (this.#locks.get(path)?.holder.isKilled === false) return undefined;
        const lock = { holder: clock };
        this.#locks.set(path, lock);
        const release = () => {
          if (this.#locks.get(path) === lock) this.#locks.delete(path);
        };
        return { [Symbol.dispose]: release };
      },
      breakLock: (path) => {
        this.#locks.delete(path);
      },
    };
  }

  /** Frees all databases. */
  close(): void {
    for (const database of this.#databases.values()) database.close();
    this.#databases.clear();
  }
}

/**
 * One process's use of a database. All connections share one real connection, so a transaction must
 * end before its next `await`, as `SimulatedStorage` demands. `close` therefore has nothing to roll
 * back.
 */
class Connection implements SqliteDatabase {
  readonly #path: string;
  readonly #database: UndoableDatabase;
  readonly #disk: VirtualDisk;
  readonly #clock: NodeClock;
  /** Whether a commit waits for the disk, as it does by default. */
  #isSynchronous = true;
  /** Whether there is a write that is not committed yet. */
  #hasWritten = false;
  #isClosed = false;

  constructor(path: string, database: UndoableDatabase, disk: VirtualDisk, clock: NodeClock) {
    this.#path = path;
    this.#database = database;
    this.#disk = disk;
    this.#clock = clock;
  }

  get isTransaction(): boolean {
    return this.#database.isTransaction;
  }

  exec(sql: string): void {
    const level = SYNCHRONOUS.exec(sql)?.[1];
    if (level !== undefined) this.#isSynchronous = /^(?:FULL|EXTRA|2|3)$/i.test(level);
    if (/^\s*ROLLBACK\s*$/i.test(sql)) this.#hasWritten = false;
    this.#run({ method: "exec", sql, values: [] });
  }

  prepare(sql: string): ReturnType<SqliteDatabase["prepare"]> {
    const by = (method: Command["method"]) => (...values: unknown[]) =>
      this.#run({ method, sql, values });
    return { run: by("run"), get: by("get"), all: by("all") };
  }

  close(): void {
    this.#isClosed = true;
  }

  #run(command: Command): unknown {
    // Backends recognise the errors of SQLite by the words after the colon.
    if (this.#isClosed || this.#clock.isKilled) {
      throw new Error(`Cannot use "${this.#path}": database is not open`);
    }
    const isWrite = WRITE.test(command.sql);
    if (isWrite && this.#disk.isFull) {
      throw new Error(`Cannot write "${this.#path}": database or disk is full`);
    }
    const result = this.#database.run(command);
    this.#hasWritten ||= isWrite;
    if (this.#hasWritten && !this.isTransaction) this.#committed();
    return result;
  }

  /**
   * Applies the disk's delay to a commit, and tells the disk how a crash would undo that commit.
   */
  #committed(): void {
    this.#hasWritten = false;
    const isDurable = this.#isSynchronous;
    const undo = this.#database.markWrite();
    if (this.#disk.extraMs > 0) this.#clock.stall(this.#disk.extraMs);
    this.#disk.wrote(() =>
      !isDurable && undo() ? `"${this.#path}" loses a transaction` : undefined
    );
  }
}

/**
 * One database in memory, which can lose its last transaction. It logs all commands but queries,
 * and to lose a transaction, it runs all earlier ones again in an empty database.
 */
class UndoableDatabase {
  readonly #create: () => SqliteDatabase;
  readonly #statements = new Map<string, ReturnType<SqliteDatabase["prepare"]>>();
  #database: SqliteDatabase;
  #log: Command[] = [];
  /** Where the last transaction begins in the log. */
  #transactionStart = 0;
  /** Counts commits and closes, so that an undo can tell whether it is still the last. */
  #writes = 0;

  constructor(create: () => SqliteDatabase) {
    this.#create = create;
    this.#database = create();
  }

  get isTransaction(): boolean {
    return this.#database.isTransaction;
  }

  /** Runs a command. */
  run(command: Command): unknown {
    if (/^\s*SELECT\b/i.test(command.sql)) return this.#apply(command);
    if (!this.isTransaction) this.#transactionStart = this.#log.length;
    try {
      const result = this.#apply(command);
      const values = command.values.map((one) =>
        one instanceof Uint8Array ? new Uint8Array(one) : one
      );
      this.#log.push({ ...command, values });
      return result;
    } catch (error) {
      if (!this.isTransaction) this.#log.length = this.#transactionStart; // SQLite has rolled back
      throw error;
    }
  }

  /**
   * Marks the transaction that has just ended as the last write.
   *
   * @returns A function that undoes the transaction and returns `true`. If another write has
   * followed, it does nothing and returns `false`.
   */
  markWrite(): () => boolean {
    const start = this.#transactionStart;
    this.#writes++;
    const writes = this.#writes;
    return () => {
      if (writes !== this.#writes) return false;
      this.close();
      this.#database = this.#create();
      this.#log = this.#log.slice(0, start);
      for (const command of this.#log) this.#apply(command);
      return true;
    };
  }

  close(): void {
    this.#writes++; // nothing can be undone any more
    this.#statements.clear();
    this.#database.close();
  }

  #apply({ method, sql, values }: Command): unknown {
    if (method === "exec") return this.#database.exec(sql);
    const statement = this.#statements.get(sql) ?? this.#database.prepare(sql);
    this.#statements.set(sql, statement);
    return Reflect.apply(statement[method], statement, values);
  }
}
