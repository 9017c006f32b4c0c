/**
 * How one node uses the SQLite file of an entity class: when it reads, commits and tidies up.
 *
 * The writes of one turn of the event loop share a transaction, and so one wait for the disk. So do
 * those that arrive during that wait. A commit can be read before it is durable, so reads wait for
 * the disk too.
 *
 * The write-ahead log is emptied within 10 s of a write, and at once after a delete. The main file
 * is then complete, and the log no longer holds deleted data.
 */

import { isPulsingError, PulsingRuntimeError } from "../../../../base/errors.ts";
import { type Connection, inTransaction } from "../../../../databases/sqlite/connection.ts";
import { emptyLog, rebuildIfSmall, StrayCopies } from "../../../../databases/sqlite/erasing.ts";
import { DiskReserve } from "../../../../databases/sqlite/disk_reserve.ts";
import { diskFull, isBusy, sqliteFailure } from "../../../../databases/sqlite/errors.ts";
import { machineOf, sleep, type Timer } from "../../../../base/platform/clock.ts";
import { RateLimitedWarnings } from "../../../../base/platform/rate_limited_warnings.ts";
import type { EntityOpening, InternalOpening } from "../entity_storage.ts";
import { pathOf } from "./file.ts";

/** How long to wait while other processes write. */
const BUSY_MS = 10_000;
/** A lock is tried each millisecond for this long, and then with longer pauses. */
const EAGER_MS = 1_000;
const LONG_PAUSE_MS = 10;
/** How long reads rely on the last check of the files, because a check costs more than a read. */
const TRUST_MS = 20;
/**
 * How long a write stays in the log. Emptying the log costs three syncs, so it waits nearly as long
 * as the manual allows.
 */
const LOG_MS = 9_000;
/** How soon the log is emptied after the opening, or after another process was in the way. */
const SOON_MS = 500;
/** How often {@link Session.erase} tries while other processes read, a millisecond apart. */
const ERASE_TRIES = 100;

/** The result of a write that the disk's reserve has refused. */
const NO_ROOM = Symbol();

interface Write {
  /** Runs within the transaction, perhaps again. */
  readonly run: () => unknown;
  readonly hasRoom: (() => boolean) | undefined;
  resolve(result: unknown): void;
  readonly reject: (error: unknown) => void;
}

/** Owns the connection from its construction on. */
export class Session {
  readonly reserve: DiskReserve;
  readonly #opening: EntityOpening;
  readonly #file: Connection;
  /** Whether the file is left untidied: it is only read, or belongs to a simulated node. */
  readonly #isPassive: boolean;
  /** Removes the copies of deleted data that SQLite leaves in the file. */
  readonly #strays: StrayCopies | undefined;
  readonly #warnings: RateLimitedWarnings;
  /** The writes that are not committed yet. */
  #writes: Write[] = [];
  /** Whether a flush is planned or running. */
  #isFlushing = false;
  #trustedUntil = -Infinity;
  /** Empties the log. */
  #logTimer: Timer | undefined = undefined;
  /** The wait for readers that all deletes share. Only an emptied log allows a new one. */
  #erasing: Promise<void> | undefined = undefined;
  #isClosed = false;

  constructor(opening: InternalOpening, file: Connection) {
    this.#opening = opening;
    this.#file = file;
    this.reserve = new DiskReserve(pathOf(opening), opening.clock, () => file.database);
    this.#warnings = new RateLimitedWarnings(opening.clock, opening.logger);
    this.#isPassive = machineOf(opening.clock) !== undefined || opening.isReadOnly === true;
    this.#strays = this.#isPassive ? undefined : new StrayCopies(opening.clock, {
      emptyLog: () => this.#emptyLog(),
      rebuild: () => this.#tidy(() => rebuildIfSmall(this.#file.database)),
    });
    this.#planEmptying(SOON_MS); // a process that was killed has left its log
  }

  /**
   * Returns what was read once it is durable.
   *
   * @param needsNoSync Whether the result tells nothing of the latest commits.
   */
  read<R>(read: () => R, needsNoSync?: (result: R) => boolean): R | Promise<R> {
    return retryWhileLocked("load", this.#opening, () => {
      if (this.#opening.clock.now() >= this.#trustedUntil) this.#check();
      const result = read();
      const synced = needsNoSync?.(result) ? undefined : this.#makeDurable("load");
      return synced === undefined ? result : synced.then(() => result);
    });
  }

  /** See {@link Connection.writeMark}. */
  writeMark(): string | undefined {
    try {
      this.#check();
      return this.#file.writeMark?.();
    } catch {
      return undefined; // the caller reads instead, and so gets the error
    }
  }

  /**
   * Resolves when the write is durable. `write` is synchronous, and runs again if its transaction
   * is retried. If it throws, all writes of that transaction fail.
   *
   * @param hasRoom Is asked right before the write. With `false`, only this write fails.
   */
  write<R>(write: () => R, hasRoom?: () => boolean): Promise<R> {
    return new Promise((resolve, reject) => {
      this.#writes.push({ run: write, hasRoom, resolve, reject });
      this.#flushSoon();
    });
  }

  /**
   * Empties the write-ahead log now, so that it no longer holds the data of a deleted entity. If
   * another process keeps reading, that is tried again later.
   */
  async erase(): Promise<void> {
    this.#strays?.after("delete");
    if (this.#emptyLog()) return;
    this.#erasing ??= this.#emptyLogAfterReaders();
    await this.#erasing;
  }

  /** Closes the file. It does not wait for writes: those that are not committed yet fail. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#strays?.close();
    this.#emptyLog();
    this.#logTimer?.cancel();
    this.#isClosed = true;
    this.#trustedUntil = -Infinity;
    await this.#file.close();
  }

  /**
   * Checks that the connection still has the files on disk, and warns if it had to be opened again.
   */
  #check(): void {
    const { name, clock } = this.#opening;
    if (this.#isClosed) throw new Error("Cannot use the database: it is closed");
    this.#trustedUntil = -Infinity;
    const reason = this.#file.check();
    this.#trustedUntil = clock.now() + TRUST_MS;
    if (reason === undefined) return;
    const message =
      'the SQLite file was opened again: leave its folder alone, back up with "pulsing backup"';
    this.#warnings.warn(reason, message, { entity: name, path: pathOf(this.#opening), reason });
  }

  #flushSoon(): void {
    if (this.#isFlushing || this.#writes.length === 0) return;
    this.#isFlushing = true;
    this.#opening.clock.defer(() => this.#flush());
  }

  /** Commits the waiting writes. Those that arrive while another process has the lock join them. */
  async #flush(): Promise<void> {
    const writes = this.#writes;
    const commit = () => inTransaction(this.#file.database, () => this.#runFirst(writes));
    try {
      await retryWhileLocked("store", this.#opening, () => {
        this.#check();
        // This calls `commit` once, synchronously. `confirm` then throws if the commit may have
        // gone to files that were deleted or replaced.
        const results = this.reserve.commit(commit);
        this.#file.confirm();
        // `writes` keeps those that have run. New ones wait with the rest for the next flush.
        this.#writes = writes.splice(results.length);
        return this.#answerWhenDurable(writes, results);
      });
    } catch (error) {
      if (this.#writes === writes) this.#writes = [];
      for (const { reject } of writes) reject(error);
    }
    this.#isFlushing = false;
    this.#flushSoon();
    this.#strays?.after("change");
    this.#planEmptying(LOG_MS);
  }

  /** Runs the first writes, and returns their results. On a roomy disk, those are all. */
  #runFirst(writes: readonly Write[]): unknown[] {
    const results: unknown[] = [];
    for (const { run, hasRoom } of writes) {
      results.push(hasRoom?.() === false ? NO_ROOM : run());
      if (this.reserve.isCommitFull) break;
    }
    return results;
  }

  async #answerWhenDurable(writes: readonly Write[], results: readonly unknown[]): Promise<void> {
    const synced = this.#makeDurable("store");
    if (synced !== undefined) await synced;
    writes.forEach(({ resolve, reject }, index) => {
      if (results[index] === NO_ROOM) reject(explained("store", this.#opening, diskFull()));
      else resolve(results[index]);
    });
  }

  /** Makes the commits so far durable. An error is final: their work must not be repeated. */
  #makeDurable(verb: "load" | "store"): Promise<void> | undefined {
    const fail = (cause: unknown) => {
      throw explained(verb, this.#opening, cause);
    };
    try {
      const synced = this.#file.makeDurable(verb === "store" ? "commit" : "read");
      return synced instanceof Promise ? synced.catch(fail) : undefined;
    } catch (error) {
      return fail(error);
    }
  }

  /** Empties the log after a delay, unless that is planned already. */
  #planEmptying(delayMs: number): void {
    if (this.#isPassive || this.#isClosed) return;
    this.#logTimer ??= this.#opening.clock.setTimer(() => this.#emptyLog(), delayMs);
  }

  async #emptyLogAfterReaders(): Promise<void> {
    for (let left = ERASE_TRIES; left > 0; left--) {
      await sleep(this.#opening.clock, 1);
      if (this.#emptyLog()) return;
    }
  }

  /** Returns `false` if another process is in the way, and then plans another try. */
  #emptyLog(): boolean {
    this.#logTimer?.cancel();
    this.#logTimer = undefined;
    const isEmpty = this.#tidy(() => emptyLog(this.#file.database));
    if (isEmpty) this.#erasing = undefined;
    else this.#planEmptying(SOON_MS);
    return isEmpty;
  }

  /** Returns `false` if another process is in the way. */
  #tidy(step: () => boolean | void): boolean {
    if (this.#isPassive || this.#isClosed) return true;
    try {
      this.#check();
      return step() ?? true;
    } catch (error) {
      if (isBusy(error)) return false;
      const fields = { entity: this.#opening.name, error };
      // A failed check is reported to the next reader or writer.
      const isReachable = this.#trustedUntil > -Infinity;
      if (isReachable) this.#warnings.warn("tidy", "the SQLite file cannot be tidied up", fields);
      return true;
    }
  }
}

/**
 * Runs work, and retries it while the file is locked. SQLite's own wait would block the event loop.
 * Only a synchronous error is retried or explained: a rejection of `work` is passed on as it is.
 */
export function retryWhileLocked<R>(
  verb: string,
  opening: EntityOpening,
  work: () => R | Promise<R>,
  lockedSince?: number,
): R | Promise<R> {
  try {
    return work();
  } catch (cause) {
    const { clock } = opening;
    const since = lockedSince ?? clock.now();
    const waitedMs = clock.now() - since;
    if (isBusy(cause) && waitedMs < BUSY_MS) {
      const pauseMs = waitedMs < EAGER_MS ? 1 : LONG_PAUSE_MS;
      return sleep(clock, pauseMs).then(() => retryWhileLocked(verb, opening, work, since));
    }
    throw explained(verb, opening, cause);
  }
}

/** Turns an error of SQLite into one that says what to do. */
function explained(verb: string, opening: EntityOpening, cause: unknown): Error {
  if (isPulsingError(cause)) return cause;
  const { state, ...failure } = sqliteFailure(pathOf(opening), cause);
  const message = `Cannot ${verb} the state of "${opening.name}": ${state}`;
  return new PulsingRuntimeError(message, { ...failure, cause });
}
