/**
 * The backend `"sqlite"`: one row for each key.
 *
 * The writes of one turn of the event loop share a transaction, and so one wait for the disk.
 *
 * @module
 */

import { isPulsingError, PulsingRuntimeError } from "../../errors.ts";
import { isBusy, sqliteFailure } from "../../sqlite/errors.ts";
import { machineOf, sleep } from "../../world/clock.ts";
import type {
  DueEntity,
  EntityBackend,
  EntityOpening,
  EntityRecord,
  EntityStorage,
  StoredEntity,
} from "../storage.ts";
import { type Database, openFile, pathOf, type Statement } from "./file.ts";
import { WriteCounter } from "./write_counter.ts";
import { inTransaction } from "../../sqlite/transaction.ts";

/** How long to wait while other processes write. */
const BUSY_MS = 10_000;
const DUE_PAGE = 512;

interface Write extends PromiseWithResolvers<number | undefined> {
  readonly key: string;
  readonly record: EntityRecord;
  readonly expected: number;
}

/** Opens the file of a class. */
export const openSqliteStorage: EntityBackend = (opening) =>
  patiently("open", opening, () => {
    const { database, id } = openFile(opening);
    try {
      return new SqliteStorage(opening, database, id);
    } catch (error) {
      database.close();
      throw error;
    }
  });

class SqliteStorage implements EntityStorage {
  readonly id: string;
  readonly #opening: EntityOpening;
  readonly #database: Database;
  readonly #sql: Readonly<
    Record<"load" | "revision" | "insert" | "update" | "due" | "count", Statement>
  >;
  /** Simulated nodes have no real file. */
  readonly #counter: WriteCounter | undefined;
  #writes: Write[] = [];
  #isClosed = false;

  constructor(opening: EntityOpening, database: Database, id: string) {
    this.id = id;
    this.#opening = opening;
    this.#database = database;
    this.#sql = {
      load: database.prepare("SELECT revision, record AS bytes FROM entities WHERE key = ?"),
      revision: database.prepare("SELECT revision FROM entities WHERE key = ?"),
      insert: database.prepare("INSERT INTO entities VALUES (?, 1, ?, ?) ON CONFLICT DO NOTHING"),
      update: database.prepare(
        "UPDATE entities SET revision = revision + 1, due_at = ?, record = ? " +
          "WHERE key = ? AND revision = ?",
      ),
      due: database.prepare(
        "SELECT key, due_at AS dueAt FROM entities WHERE due_at <= ? AND (due_at, key) > (?, ?) " +
          `ORDER BY due_at, key LIMIT ${DUE_PAGE}`,
      ),
      count: database.prepare("SELECT count(*) AS count FROM entities"),
    };
    this.#counter = machineOf(opening.clock) ? undefined : new WriteCounter(pathOf(opening));
  }

  load(key: string): StoredEntity | undefined | Promise<StoredEntity | undefined> {
    return this.#read(() => this.#sql.load.get(key) as StoredEntity | undefined); // a strict table
  }

  revision(key: string): number | Promise<number> {
    return this.#read(() => Number(this.#sql.revision.get(key)?.["revision"] ?? 0));
  }

  store(key: string, record: EntityRecord, expected: number): Promise<number | undefined> {
    const write = { key, record, expected, ...Promise.withResolvers<number | undefined>() };
    if (this.#writes.push(write) === 1) this.#opening.clock.defer(() => void this.#flush());
    return write.promise;
  }

  async *due(until: number): AsyncGenerator<DueEntity> {
    for (let after: DueEntity | undefined = { key: "", dueAt: -1 }; after !== undefined;) {
      const { key, dueAt }: DueEntity = after;
      const rows: unknown = await this.#read(() => this.#sql.due.all(until, dueAt, key));
      const page = rows as DueEntity[]; // a strict table
      yield* page;
      after = page[DUE_PAGE - 1];
    }
  }

  count(): number | Promise<number> {
    return this.#read(() => Number(this.#sql.count.get()?.["count"]));
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#database.close();
    this.#counter?.close();
  }

  #read<R>(read: () => R): R | Promise<R> {
    return patiently("load", this.#opening, read);
  }

  /** Writes that arrive while another process has the lock join the transaction. */
  async #flush(): Promise<void> {
    const writes = this.#writes;
    const writeAll = () => writes.map((one) => this.#write(one));
    try {
      await patiently("store", this.#opening, () => {
        const revisions = this.#counter?.transaction(this.#database, writeAll) ??
          inTransaction(this.#database, writeAll);
        this.#writes = [];
        writes.forEach(({ resolve }, index) => resolve(revisions[index]));
      });
    } catch (error) {
      this.#writes = [];
      for (const { reject } of writes) reject(error);
    }
  }

  #write({ key, record: { bytes, dueAt }, expected }: Write): number | undefined {
    const { changes } = expected === 0
      ? this.#sql.insert.run(key, dueAt ?? null, bytes)
      : this.#sql.update.run(dueAt ?? null, bytes, key, expected);
    return Number(changes) === 1 ? expected + 1 : undefined;
  }
}

/** Repeats work while the file is locked. SQLite's own wait would block the event loop. */
function patiently<R>(
  verb: string,
  opening: EntityOpening,
  work: () => R,
  until?: number,
): R | Promise<R> {
  try {
    return work();
  } catch (cause) {
    const { clock, name } = opening;
    const end = until ?? clock.now() + BUSY_MS;
    if (isBusy(cause) && clock.now() < end) {
      return sleep(clock, 1).then(() => patiently(verb, opening, work, end));
    }
    if (isPulsingError(cause)) throw cause;
    const { state, ...failure } = sqliteFailure(pathOf(opening), cause);
    const message = `Cannot ${verb} the state of "${name}": ${state}`;
    throw new PulsingRuntimeError(message, {
      ...failure,
      cause,
    });
  }
}
