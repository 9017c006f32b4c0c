/**
 * The table with the state of a bucket's jobs.
 *
 * It is created for the first job. Versions without jobs ignore it, so the file keeps its version.
 *
 * @module
 */

import type { TableChanges, TableRow } from "../storage.ts";
import type { Database, Statement } from "./files.ts";
import { inTransaction } from "../../sqlite/transaction.ts";

const SCHEMA =
  "CREATE TABLE IF NOT EXISTS state (key TEXT PRIMARY KEY, value TEXT NOT NULL) STRICT, WITHOUT ROWID";

/** Reads and writes the table, for one opening of the bucket. */
export class SqliteTable {
  readonly #database: Database;
  readonly #epoch: number;
  readonly #selectEpoch: Statement;
  readonly #selectOne: Statement;
  readonly #selectRange: Statement;
  readonly #replace: Statement;
  readonly #delete: Statement;

  /** Creates the table if the file has none. */
  constructor(database: Database, epoch: number) {
    database.exec(SCHEMA);
    this.#database = database;
    this.#epoch = epoch;
    this.#selectEpoch = database.prepare("SELECT 1 FROM bucket WHERE epoch = ?");
    this.#selectOne = database.prepare("SELECT value FROM state WHERE key = ?");
    this.#selectRange = database.prepare(
      "SELECT key, value FROM state WHERE key >= ? AND key < ? ORDER BY key LIMIT ?",
    );
    this.#replace = database.prepare("INSERT OR REPLACE INTO state VALUES (?, ?)");
    this.#delete = database.prepare("DELETE FROM state WHERE key = ?");
  }

  get(key: string): string | undefined {
    return this.#selectOne.get(key)?.["value"] as string | undefined; // the table is strict
  }

  range(from: string, to: string, limit: number): readonly TableRow[] {
    const rows = this.#selectRange.all(from, to, limit);
    return rows.map(({ key, value }) => [key as string, value as string]); // the table is strict
  }

  /** Makes all changes in one transaction; `false` if the bucket was opened again. */
  write(changes: TableChanges): boolean {
    return inTransaction(this.#database, () => {
      if (this.#selectEpoch.get(this.#epoch) === undefined) return false;
      for (const [key, value] of changes) {
        if (value === undefined) this.#delete.run(key);
        else this.#replace.run(key, value);
      }
      return true;
    });
  }
}
