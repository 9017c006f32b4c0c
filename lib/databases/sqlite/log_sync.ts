/**
 * Syncs the write-ahead log in place of SQLite, so that a slow disk does not block the event loop.
 *
 * With `synchronous = NORMAL`, SQLite still syncs around checkpoints, but not after a commit. One
 * `fdatasync` of the log then makes all earlier commits durable, whichever process has made them.
 * The price is that a commit can be read before it is durable: whoever passes on what it has
 * written or read must call {@link LogSync.wait} first.
 *
 * After a failed sync, Linux treats the pages as written, and the next sync succeeds without them.
 * The log then has a hole, and a recovery would drop all commits behind it. So nothing counts as
 * durable until the log was emptied into the main file. That is called a repair. Linux reports the
 * failure to all descriptors that are open. Connections that open later learn of it from the marker
 * file `<database>-unsynced`. A process may be killed or delayed before it has made that file, so a
 * log that was there before the opening is emptied as well.
 */

import {
  closeSync,
  existsSync,
  fdatasync,
  fdatasyncSync,
  fstatSync,
  openSync,
  rmSync,
} from "node:fs";
import process from "node:process";
import type { DatabaseSync } from "node:sqlite";
import type { Clock } from "../../base/platform/clock.ts";
import { checkpoint } from "./checkpoints.ts";
import { emptyLog } from "./erasing.ts";
import { isBusy, syncFailed } from "./errors.ts";
import { OWNER_ONLY, pathOfOpenFile } from "./files.ts";
import { retry } from "../../base/platform/backoff.ts";

/** How long a repair waits for other processes, and how often it tries. */
const REPAIR_MS = 5_000;
const RETRY_MS = 10;

/**
 * How long to try to empty a log that was there before the opening. A backup tool may keep reading
 * it for good.
 */
const PRECAUTION_MS = 100;

/**
 * After how many quick syncs {@link LogSync.syncCommit} lets the log be written from its start
 * again. A sync takes twice as long while the file grows, which it would do for the first 1 000
 * pages after each opening and each erasure. Slow disks are left alone, since a checkpoint syncs on
 * the event loop.
 */
const SYNCS_PER_CHECKPOINT = 100;

/** A sync that has not ended at once. */
interface RunningSync {
  /** How many commits were noted when it began. */
  readonly covers: number;
  readonly ended: Promise<void>;
}

/** A sync below this time is quick. */
const QUICK_MS = 1;
/** So many quick syncs in a row show a quick disk. */
const QUICK_ROW = 2;
/** So many slow syncs in a row show a slow disk. */
const SLOW_ROW = 8;
/**
 * The share of the time for which slow syncs may block the loop, and how far they may exceed it.
 */
const STALL_SHARE = 0.1;
const STALL_BURST_MS = 100;
/** A longer stall counts as this long, since the process may have been suspended. */
const LONGEST_STALL_MS = 1_000;

/** A sync that has ended. The times are those of one monotonic clock. */
interface EndedSync {
  readonly beganAt: number;
  readonly endedAt: number;
  /** Whether there was something to write. Even a slow disk is quick without that. */
  readonly hasWork: boolean;
}

/**
 * Makes the commits of one open database durable, with one sync at a time. Waits that overlap share
 * one, as those of an entity class's reads and writes do. A queue's bucket has one wait at a time.
 */
export class LogSync {
  readonly #database: DatabaseSync;
  readonly #logPath: string;
  readonly #markerPath: string;
  readonly #clock: Clock;
  /** SQLite has no locks on the log, so closing this descriptor drops none. */
  readonly #log: number;
  /** Decides whether a sync runs on the event loop or on a thread. */
  readonly #place = new SyncPlace();
  /** How many commits were noted, and how many of those are durable. */
  #noted = 0;
  #durable = 0;
  /** What {@link LogSync.#noted} was after the last commit of this connection. */
  #lastOwn = 0;
  #running: RunningSync | undefined = undefined;
  /** The sync that follows the running one. */
  #next: Promise<void> | undefined = undefined;
  #hasFailed = false;
  #quickSyncs = 0;
  /** Whether the log has commits from before the opening, whose sync may have failed unnoticed. */
  #isInherited = false;

  /** @param path The real path of a database that is open in WAL mode. */
  constructor(database: DatabaseSync, path: string, clock: Clock) {
    this.#database = database;
    this.#logPath = `${path}-wal`;
    this.#markerPath = markerPathOf(path);
    this.#clock = clock;
    this.#log = openSync(this.#logPath, "r");
  }

  /**
   * Whether the open log is known to be still in its place. If not, only a `stat` can tell.
   *
   * After a `stat`, Linux gives the next write a new timestamp, and that makes the write and its
   * sync slower. So this asks for the path instead. Looking the path up first lets a file
   * system that is shared with a host notice a change from there.
   */
  get isLogInPlace(): boolean {
    return existsSync(this.#logPath) && pathOfOpenFile(this.#log) === this.#logPath;
  }

  /** Notes that others have written the log so far. The next sync empties it, if it can. */
  inherit(): void {
    if (fstatSync(this.#log).size === 0) return;
    this.#isInherited = true;
    this.#noted++;
  }

  /** Notes that the log has a new commit, of this connection or of another one. */
  noteCommit(origin: "own" | "other"): void {
    this.#noted++;
    if (origin === "own") this.#lastOwn = this.#noted;
  }

  /**
   * Makes all noted commits durable. Returns a promise only if that takes long.
   *
   * @throws If the sync fails; it may also reject. The commits may or may not last.
   */
  wait(): void | Promise<void> {
    if (this.#durable === this.#noted) return;
    if (this.#running === undefined) return this.#sync();
    if (this.#running.covers === this.#noted) return this.#running.ended;
    const syncAgain = () => {
      this.#next = undefined;
      return this.wait();
    };
    this.#next ??= this.#running.ended.then(syncAgain, syncAgain);
    return this.#next;
  }

  /** Notes a commit of this connection, and waits like {@link LogSync.wait}. */
  syncCommit(): void | Promise<void> {
    this.noteCommit("own");
    const slowSync = this.wait();
    if (slowSync !== undefined) return slowSync;
    this.#quickSyncs++;
    if (this.#quickSyncs % SYNCS_PER_CHECKPOINT !== 0) return;
    try {
      checkpoint(this.#database, "PASSIVE");
    } catch {
      // The log still has everything. SQLite ignores a failure of its own checkpoints too.
    }
  }

  /**
   * Empties the log, on the event loop. That makes all commits durable.
   *
   * @throws If the disk still fails, or another process is using the log; see `isBusy`.
   */
  repair(): void {
    // `emptyLog` is a truncating checkpoint. It returns `false` if another process is in the way.
    if (!emptyLog(this.#database)) throw new Error("Cannot empty the log: database is locked");
    // If the old log came back after a power failure, it would undo what followed its hole.
    const error = this.#syncNow();
    this.#hasFailed = error !== undefined;
    if (error) throw syncFailed(error);
    rmSync(this.#markerPath, { force: true });
  }

  /**
   * Closes the descriptor, after the syncs that somebody waits for. The database may be closed
   * already. A sync that needs a repair then fails.
   */
  close(): void | Promise<void> {
    const pending = this.#next ?? this.#running?.ended;
    const again = () => this.close();
    return pending === undefined ? closeSync(this.#log) : pending.then(again, again);
  }

  #sync(): void | Promise<void> {
    const covers = this.#noted;
    const beganAt = this.#clock.now();
    // Others have mostly synced their commits.
    const hasWork = this.#lastOwn > this.#durable;
    const finish = (error: unknown) => {
      this.#place.note({ beganAt, endedAt: this.#clock.now(), hasWork });
      return this.#finish(covers, error);
    };
    const finishing = this.#place.isOnLoop
      ? finish(this.#syncNow())
      : new Promise((resolve) => fdatasync(this.#log, resolve)).then(finish);
    if (!(finishing instanceof Promise)) return;
    const ended = finishing.finally(() => {
      this.#running = undefined;
    });
    this.#running = { covers, ended };
    return ended;
  }

  /** Returns the error, if there is one. */
  #syncNow(): unknown {
    try {
      fdatasyncSync(this.#log);
      return undefined;
    } catch (error) {
      return error;
    }
  }

  #finish(covers: number, error: unknown): void | Promise<void> {
    if (error) return this.#fail(error);
    if (this.#isInherited) return this.#emptyInherited().then(() => this.#finish(covers, error));
    if (this.#hasFailed || existsSync(this.#markerPath)) return this.#repairAfterOthers(covers);
    this.#durable = covers;
  }

  /**
   * Tries to empty a log that has commits from before the opening. This is only a precaution, so a
   * full disk or a long reader does not fail the sync.
   */
  async #emptyInherited(): Promise<void> {
    await this.#repairWithin(PRECAUTION_MS).catch(() => {});
    this.#isInherited = false;
  }

  async #repairAfterOthers(covers: number): Promise<void> {
    await this.#repairWithin(REPAIR_MS);
    this.#durable = covers;
  }

  async #repairWithin(ms: number): Promise<void> {
    const deadline = this.#clock.now() + ms;
    const shouldRetry = (error: unknown) => isBusy(error) && this.#clock.now() < deadline;
    await retry(() => this.repair(), { clock: this.#clock, pauses: RETRY_MS, shouldRetry })
      .catch((error) => Promise.reject(syncFailed(error)));
  }

  #fail(error: unknown): never {
    this.#hasFailed = true;
    try {
      closeSync(openSync(this.#markerPath, "w", OWNER_ONLY));
      this.repair(); // at once, while the kernel still has the pages
    } catch {
      // The next sync tries again.
    }
    throw syncFailed(error);
  }
}

/**
 * Whether {@link LogSync} can make the commits of an open database durable. If not, SQLite must.
 *
 * On macOS only `F_FULLFSYNC` reaches the medium. Node's libuv and Deno's Rust use it for
 * `fdatasync`, but Bun does not. On a file system that lacks it, Deno fails where SQLite would fall
 * back to `fsync`, so it is tried once.
 */
export function canSyncLog(path: string, platform: string = process.platform): boolean {
  if (platform !== "darwin" || "Bun" in globalThis) return platform === "linux";
  let log: number | undefined;
  try {
    log = openSync(`${path}-wal`, "r");
    fdatasyncSync(log);
    return true;
  } catch {
    return false;
  } finally {
    if (log !== undefined) closeSync(log);
  }
}

/** The file that exists from a failed sync of a database until its log is repaired. */
export function markerPathOf(path: string): string {
  return `${path}-unsynced`;
}

/**
 * Decides whether the next sync of a file runs on the event loop or on a thread, as the first ones
 * do.
 *
 * Handing a quick sync to a thread makes it a third slower, at three times the CPU time. But a slow
 * sync on the event loop blocks all other work.
 *
 * On a busy machine, any sync may seem slow, and one on a thread mostly does. So a few slow syncs
 * change nothing. Syncs leave the loop when the disk is steadily slow, or when its stalls add up.
 *
 * SQLite itself still syncs on the loop when it creates a file, opens a queue's bucket or
 * checkpoints.
 */
export class SyncPlace {
  #isOnLoop = false;
  #quickInARow = 0;
  #slowInARow = 0;
  /**
   * The time from which the stalls so far are within their share. With a share of a tenth, a stall
   * of 5 ms on the loop moves it 50 ms ahead.
   */
  #paidAt = -Infinity;

  get isOnLoop(): boolean {
    return this.#isOnLoop;
  }

  /** Notes a sync that has run where `isOnLoop` said. */
  note({ beganAt, endedAt, hasWork }: EndedSync): void {
    const ms = endedAt - beganAt;
    if (ms >= QUICK_MS) this.#noteSlow(endedAt, Math.min(ms, LONGEST_STALL_MS));
    else if (hasWork) {
      this.#quickInARow++;
      this.#slowInARow = 0;
    }
    const excessMs = (this.#paidAt - endedAt) * STALL_SHARE;
    if (excessMs > STALL_BURST_MS || this.#slowInARow >= SLOW_ROW) this.#isOnLoop = false;
    else if (this.#quickInARow >= QUICK_ROW) this.#isOnLoop = true;
  }

  #noteSlow(endedAt: number, ms: number): void {
    this.#quickInARow = 0;
    this.#slowInARow++;
    if (this.#isOnLoop) this.#paidAt = Math.max(this.#paidAt, endedAt - ms) + ms / STALL_SHARE;
  }
}
