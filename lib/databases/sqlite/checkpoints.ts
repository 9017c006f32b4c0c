/**
 * Copies the write-ahead log ("the log") into its database. Every checkpoint goes through here, so
 * that a SQLite with the bug of https://sqlite.org/wal.html#walresetbug loses nothing.
 *
 * Once all of the log is copied, the next commit resets it: it is written from its start again. If
 * that happens just as another connection begins a checkpoint, a faulty SQLite marks the new commit
 * as copied, and never copies it. No mode of checkpoint is safe, since each goes on without the
 * write lock if that is taken.
 *
 * So on such a version, a second connection keeps a read transaction open during each checkpoint.
 * SQLite gives that reader one of two locks (https://sqlite.org/walformat.html), and either rules
 * the bug out:
 *
 * - If the reader uses the log, nobody can reset it.
 * - If it uses only the database, as when all is copied, no checkpoint can copy or mark anything.
 *
 * SQLite's automatic checkpoints would lack that reader, so {@link limitLog} takes their place. The
 * checkpoint of the last connection to close is safe, since it locks the whole database.
 */

import { realpathSync, statSync } from "node:fs";
import { DatabaseSync } from "node:sqlite";
import { isBefore } from "../../base/version.ts";
import { isBusy, rollBack } from "./errors.ts";

/** About the 1 000 pages at which SQLite would begin a checkpoint itself. */
const MAX_LOG_BYTES = 4 * 1_048_576;

interface Guard {
  readonly reader: DatabaseSync;
  readonly logPath: string;
}

/** Has only the connections of a faulty SQLite. */
const guards = new WeakMap<DatabaseSync, Guard>();

/** Whether a version of SQLite has the bug. The fix of 3.51.3 is also in 3.50.7 and 3.44.6. */
export function hasWalResetBug(version: string): boolean {
  const series = version.slice(0, version.lastIndexOf("."));
  return isBefore(version, { "3.44": "3.44.6", "3.50": "3.50.7" }[series] ?? "3.51.3");
}

/** `process.versions.sqlite` is wrong on Deno, and a query on a file would read that file. */
function sqliteVersion(): string {
  using empty = new DatabaseSync(":memory:");
  return String(empty.prepare("SELECT sqlite_version() AS version").get()?.["version"]);
}

/**
 * Makes the checkpoints of a connection safe. Call it before the first write. The connection must
 * have no busy timeout, or a checkpoint would wait for its own reader.
 *
 * @returns The reader, or `undefined` if this SQLite needs none. The caller closes it. The caller
 * also lets it read once when the log exists, since it could not open a deleted log later.
 */
export function guardCheckpoints(database: DatabaseSync, given: string): DatabaseSync | undefined {
  if (!hasWalResetBug(sqliteVersion())) return undefined;
  // With this limit a reset shortens the file, so a larger one always has something to copy.
  database.exec(`PRAGMA wal_autocheckpoint = 0; PRAGMA journal_size_limit = ${MAX_LOG_BYTES}`);
  const path = realpathSync(given);
  const reader = new DatabaseSync(path, { readOnly: true });
  guards.set(database, { reader, logPath: `${path}-wal` });
  return reader;
}

/** Must follow commits. Copies a long log where SQLite does not do so itself, and never throws. */
export function limitLog(database: DatabaseSync): void {
  const guard = guards.get(database);
  if (guard === undefined) return;
  try {
    if (statSync(guard.logPath).size > MAX_LOG_BYTES) checkpoint(database, "PASSIVE");
  } catch {
    // The log still has everything, and the next commit tries again.
  }
}

/**
 * Copies as much of the log as readers allow. `"TRUNCATE"` then cuts it to no bytes.
 *
 * @returns `false` if another process was in the way.
 */
export function checkpoint(database: DatabaseSync, mode: "PASSIVE" | "TRUNCATE"): boolean {
  const run = () => database.prepare(`PRAGMA wal_checkpoint(${mode})`).get()?.["busy"] === 0;
  const reader = guards.get(database)?.reader;
  if (reader === undefined) return run();
  // A reader that uses the log keeps it from being cut. After the first run, it no longer uses it.
  return whileReading(reader, run) || whileReading(reader, run);
}

function whileReading(reader: DatabaseSync, run: () => boolean): boolean {
  reader.exec("BEGIN");
  try {
    reader.exec("PRAGMA schema_version"); // the first read takes the lock
    return run();
  } catch (error) {
    if (isBusy(error)) return false;
    throw error;
  } finally {
    rollBack(reader);
  }
}
