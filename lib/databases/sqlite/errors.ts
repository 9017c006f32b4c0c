/** Translates errors of SQLite: what is wrong, and what the user can do. */

import { asError, type ErrorKind, isPulsingError } from "../../base/errors.ts";
import { isOutOfFiles, openFileFinder, OUT_OF_FILES } from "../../base/platform/runtime.ts";
import type { SqliteDatabase } from "../../base/platform/simulated_machine.ts";

/** Why SQLite or the file system failed. */
export interface SqliteFailure {
  readonly kind: ErrorKind;
  readonly retryable: boolean;
  /** What is wrong and what to do about it, without a final period. */
  readonly state: string;
}

interface FailurePattern extends Omit<SqliteFailure, "state"> {
  /** Matches the message of SQLite. The runtimes agree on the messages, but not on error codes. */
  readonly pattern: RegExp;
  readonly state: (path: string, sizeOption?: string) => string;
}

const FULL = /database or disk is full|ENOSPC/;

const OR_MEMORY = '; to keep nothing on a disk, set "storage" to "memory"';

/** The first match counts. Besides those of SQLite and the system, they match our own errors. */
const PATTERNS: readonly FailurePattern[] = [
  {
    pattern: /Cannot write into the reserve/,
    kind: "storage-failed",
    retryable: true,
    state: (path) =>
      `no room is left for "${path}": its disk is down to the reserve that is kept for finishing ` +
      "and deleting work, free some space",
  },
  {
    pattern: FULL,
    kind: "storage-failed",
    retryable: true,
    state: (path, sizeOption) =>
      `no room is left for "${path}", free some${sizeOption ? ` or raise "${sizeOption}"` : ""}`,
  },
  {
    pattern: /the file was deleted or replaced/,
    kind: "storage-failed",
    retryable: false,
    state: (path) =>
      `"${path}" was deleted or replaced while in use, put it back or restart the node with an ` +
      "empty one",
  },
  {
    pattern: /the log was deleted/,
    kind: "storage-failed",
    retryable: true,
    state: (path) => `"${path}-wal" was deleted during a write, which may be lost`,
  },
  {
    pattern: /\bEBUSY\b/, // Windows deletes no open file
    kind: "storage-in-use",
    retryable: true,
    state: (path) => `another program has "${path}" open, close it and try again`,
  },
  {
    pattern: /locked/,
    kind: "storage-in-use",
    retryable: true,
    state: (path) =>
      `a process hangs while it writes to "${path}", find it with "${openFileFinder()}" and end it`,
  },
  {
    pattern: /malformed|not a database/,
    kind: "storage-corrupt",
    retryable: false,
    state: (path) =>
      `"${path}" is damaged, restore it or save what is left with "sqlite3 .recover"`,
  },
  {
    pattern: /EROFS|Read-only file system/,
    kind: "storage-failed",
    retryable: false,
    state: (path) =>
      `"${path}" is on a read-only disk, name a writable folder, as in storage: "sqlite:/data"${OR_MEMORY}`,
  },
  {
    // SQLite is "unable to open" only files that exist, since `createPrivately` makes the others.
    pattern: /readonly|unable to open|EACCES|EPERM|Permission denied/,
    kind: "storage-failed",
    retryable: false,
    state: (path) =>
      `"${path}" may not be written or read, run as the user who owns it, or change its ` +
      `permissions or "storagePath"${OR_MEMORY}`,
  },
  {
    pattern: /ENOTDIR|EEXIST|EISDIR|ENOENT/,
    kind: "storage-failed",
    retryable: false,
    state: (path) => `"${path}" cannot be made there, choose another "storagePath" or "storage"`,
  },
  {
    pattern: /disk I\/O error/,
    kind: "storage-failed",
    retryable: true,
    state: (path) => `the disk of "${path}" fails or is full`,
  },
];

/** The error for a path that no longer leads to the database that was opened. */
export function fileGone(): Error {
  return new Error("Cannot use the database: the file was deleted or replaced");
}

/** The error for a write that `disk_reserve.ts` refuses. */
export function diskFull(): Error {
  return new Error("Cannot write into the reserve: the disk is nearly full");
}

/** The error for a log that could not be synced. It has the words of SQLite for such a failure. */
export function syncFailed(cause: unknown): Error {
  return new Error("Cannot sync the log: disk I/O error", { cause });
}

/** Whether another process is writing at this moment. */
export function isBusy(thrown: unknown): boolean {
  return !isPulsingError(thrown) && /database (?:table )?is locked/.test(asError(thrown).message);
}

/** Whether the disk is full, or the file has reached its maximum size. */
export function isFull(thrown: unknown): boolean {
  return !isPulsingError(thrown) && FULL.test(asError(thrown).message);
}

/**
 * Describes an error of SQLite or of the file system.
 *
 * @param sizeOption The option that limits the size of the file, if there is one.
 */
export function sqliteFailure(path: string, thrown: unknown, sizeOption?: string): SqliteFailure {
  const { message } = asError(thrown);
  if (message.includes("--allow-")) {
    const state =
      `Deno allows no access to "${path}", run again with --allow-read --allow-write${OR_MEMORY}`;
    return { kind: "storage-failed", retryable: false, state };
  }
  if (
    /unable to open|E[MN]FILE|open files/.test(message) &&
    isOutOfFiles(thrown, path.replace(/[^/\\]*$/, ""))
  ) {
    const state = `"${path}" cannot be opened, ${OUT_OF_FILES}`;
    return { kind: "storage-failed", retryable: false, state };
  }
  const withoutPaths = message.replace(/'.*'/s, ""); // errors of the file system quote them
  const found = PATTERNS.find(({ pattern }) => pattern.test(withoutPaths));
  if (found === undefined) {
    return { kind: "storage-failed", retryable: false, state: `"${path}" fails with "${message}"` };
  }
  return { kind: found.kind, retryable: found.retryable, state: found.state(path, sizeOption) };
}

/** Ends a transaction, unless an error has made SQLite do so already. */
export function rollBack(database: SqliteDatabase): void {
  if (database.isTransaction) database.exec("ROLLBACK");
}
