/**
 * Keeps a part of the disk free, so that an app can work off what has filled it. Even a delete
 * needs room, since it goes through the write-ahead log. The SQLite storages of entities and queues
 * make their commits here, and ask before they store more.
 *
 * The reserve is a quarter of the disk, and at most 64 MiB. As it runs out, ever more kinds of
 * growth are refused ({@link KEPT_SHARE}). Deletes and the ends of jobs never are. On a disk that
 * is nearly full, a file also keeps its log short, and gives its free pages back. One that
 * 0.7.0 or an earlier release has created may keep them for itself. Deleting a single record or
 * item needs as much free space as its size.
 *
 * A workflow run has to grow before it can end and be deleted. If all runs shared the room evenly,
 * it would run out with each of them half done. So the last of it goes to the ends of runs, and to
 * a few runs that keep their right to it until they end: the finishers.
 */

import { statfsSync, statSync } from "node:fs";
import type { DatabaseSync } from "node:sqlite";
import { type Clock, machineOf } from "../../base/platform/clock.ts";
import { isGranted } from "../../base/platform/runtime.ts";
import { limitLog } from "./checkpoints.ts";
import { emptyLog } from "./erasing.ts";
import { isFull } from "./errors.ts";

const MAX_RESERVE_BYTES = 64 * 1_048_576;

/** The share of the reserve that each kind of growth leaves free. */
const KEPT_SHARE: Readonly<Record<Growth["kind"], number>> = {
  /** Records for a bucket that has a backlog. */
  backlog: 1,
  /** A new entity or run. The jobs of a backlog may have to create some. */
  key: 3 / 4,
  /** What work that is under way needs: a step's result, or a job for a queue that keeps up. */
  progress: 1 / 4,
  /** A few more bytes in a record, as for a timer or a cancel; and dead letters. */
  note: 1 / 8,
};

/** The share that the end of a run and the first finisher leave free, for deletes. */
const LEAST_SHARE = 1 / 16;
const MAX_FINISHERS = 32;

/** The most that one transaction deletes, since `secure_delete` writes as much to the log. */
const MAX_STEP_BYTES = 1_048_576;
/** The share of the free space that the log of one file may take. */
const LOG_SHARE = 1 / 64;
/** With this much free space, the usual checkpoints keep the log within its share. */
const ROOMY_BYTES = 512 * 1_048_576;
/** The share of the free space at which a transaction takes no more writes. */
const COMMIT_SHARE = 1 / 8;
/** The disk is measured again after this time, or when the file has taken this share of it. */
const TRUST_MS = 20;
const TRUSTED_SHARE = 1 / 256;
/** Roughly what any commit writes. */
const COMMIT_BYTES = 16_384;
const PAGE_BYTES = 4_096;

/** A write that needs more room. */
export interface Growth {
  readonly kind: "backlog" | "key" | "progress" | "note";
  /** How much the stored data grows. A write with 0 or less is always admitted. */
  readonly bytes: number;
  readonly run?: GrowingRun | undefined;
}

/** A stored run, as a write leaves it. */
interface GrowingRun {
  readonly key: string;
  readonly hasEnded: boolean;
  /** A run with children stores that it is being deleted, before it can free any room. */
  readonly isDeleted: boolean;
}

/**
 * Follows the free space for one file. It refuses nothing where that is unknown: in a simulation,
 * and on Deno without `--allow-sys=statfs`.
 */
export class DiskReserve {
  readonly #path: string;
  readonly #clock: Clock;
  readonly #database: () => DatabaseSync;
  readonly #isSimulated: boolean;
  /** The keys of the finishers, in the order in which they first needed more than their share. */
  #finishers: string[] = [];
  #free = Infinity;
  #reserve = 0;
  /** What the file may have taken since the disk was measured. */
  #taken = 0;
  #trustedUntil = -Infinity;

  /** @param database Returns the connection, which may be opened again meanwhile. */
  constructor(path: string, clock: Clock, database: () => DatabaseSync) {
    this.#path = path;
    this.#clock = clock;
    this.#database = database;
    this.#isSimulated = machineOf(clock) !== undefined;
  }

  /** How many bytes one transaction should delete. */
  get stepBytes(): number {
    return Math.max(PAGE_BYTES, Math.min(MAX_STEP_BYTES, this.#free / 4));
  }

  /** Whether the running transaction should end before the next write. */
  get isCommitFull(): boolean {
    return this.#taken > this.#free * COMMIT_SHARE;
  }

  /** Counts deleted bytes, which go through the log as zeros. */
  noteDeleted(bytes: number): void {
    this.#taken += bytes;
  }

  /**
   * Counts a write that is about to be made, within {@link DiskReserve.commit}.
   *
   * @param describe Is called only if the disk is nearly full.
   * @param maxBytes The most that the write can add.
   * @returns `false` if the write must be refused.
   */
  admits(maxBytes: number, describe: () => Growth): boolean {
    const left = this.#free - this.#taken;
    // A write is in the log and in the file for a while.
    if (left - 2 * maxBytes < this.#reserve) {
      const { kind, bytes, run } = describe();
      const room = left + this.#pages("freelist_count") * PAGE_BYTES - 2 * bytes;
      const hasRoom = bytes <= 0 || room >= KEPT_SHARE[kind] * this.#reserve;
      if (!hasRoom && !(run && this.#admitsRun(run, room))) return false;
      if (run?.hasEnded) this.dropFinisher(run.key);
    }
    this.#taken += 2 * maxBytes;
    return true;
  }

  /** Passes the place of a finisher on. Does nothing for any other key. */
  dropFinisher(key: string): void {
    this.#finishers = this.#finishers.filter((other) => other !== key);
  }

  /** Whether the file has so little data that it is not what fills the disk; a rough guess. */
  get isFileSmall(): boolean {
    const pages = this.#pages("page_count") - this.#pages("freelist_count");
    return pages * PAGE_BYTES < this.#reserve / 16;
  }

  /** Runs one or more whole transactions, synchronously, and makes room around them. */
  commit<R>(write: () => R): R {
    if (this.#isSimulated) return write();
    const isOutdated = this.#isOutdated;
    if (isOutdated) this.#measure();
    // If the write takes the last byte, the log can be emptied only if the file need not grow.
    if (this.#free < this.#reserve / 2) this.#attempt(() => this.#growFile());
    try {
      const result = write();
      limitLog(this.#database());
      this.#taken += COMMIT_BYTES;
      if (this.#free < ROOMY_BYTES && (isOutdated || this.#isOutdated)) this.#makeRoom();
      return result;
    } catch (error) {
      if (isFull(error)) this.#makeRoom(); // a failed transaction stays in the log
      throw error;
    }
  }

  /**
   * Whether a run may take more than its share. Each finisher may go deeper than all later ones, so
   * they cannot take the room that it needs to end, however long it waits in between.
   */
  #admitsRun({ key, hasEnded, isDeleted }: GrowingRun, room: number): boolean {
    if (hasEnded) return isDeleted || room >= LEAST_SHARE * this.#reserve;
    const finishers = this.#finishers;
    const place = finishers.includes(key) ? finishers.indexOf(key) : finishers.length;
    // `LEAST_SHARE` for the first place, and ever closer to the share of a note for later ones.
    const kept = KEPT_SHARE.note - (KEPT_SHARE.note - LEAST_SHARE) / (place + 1);
    if (place === MAX_FINISHERS || room < kept * this.#reserve) return false;
    finishers[place] = key;
    return true;
  }

  get #isOutdated(): boolean {
    return this.#isTight || this.#taken > this.#free * TRUSTED_SHARE ||
      this.#clock.now() >= this.#trustedUntil;
  }

  get #isTight(): boolean {
    return this.#free < 2 * this.#reserve;
  }

  #makeRoom(): void {
    this.#measure();
    this.#attempt(() => {
      if (statSync(`${this.#path}-wal`).size > this.#free * LOG_SHARE) this.#emptyLog();
    });
    this.#attempt(() => {
      if (this.#isTight && this.#shrink()) this.#emptyLog();
    });
  }

  #attempt(step: () => void): void {
    try {
      step();
    } catch {
      // The commit has its own outcome, and the next one tries again.
    }
  }

  /** Gives the file the new pages that are only in the log. */
  #growFile(): void {
    if (statSync(this.#path).size < this.#pages("page_count") * PAGE_BYTES) this.#emptyLog();
  }

  #emptyLog(): void {
    emptyLog(this.#database());
    this.#measure();
  }

  /**
   * Cuts free pages off the file; `false` if it has few, or was created without `auto_vacuum`. It
   * cuts up to twice what one transaction deletes, so it keeps up with the deletes.
   */
  #shrink(): boolean {
    const before = this.#pages("freelist_count");
    const step = Math.ceil(this.stepBytes / PAGE_BYTES);
    if (before < step / 4) return false;
    // It yields a row for each page, and on Deno `exec` stops at the first.
    this.#database().prepare(`PRAGMA incremental_vacuum(${2 * step})`).all();
    return this.#pages("freelist_count") < before;
  }

  #measure(): void {
    const { free = Infinity, size = 0 } = spaceOf(this.#path) ?? {};
    this.#free = free;
    this.#reserve = Math.min(MAX_RESERVE_BYTES, size / 4);
    if (free > this.#reserve) this.#finishers = []; // they may wait for long, or have moved away
    this.#taken = 0;
    this.#trustedUntil = this.#clock.now() + TRUST_MS;
  }

  #pages(pragma: "page_count" | "freelist_count"): number {
    return Number(this.#database().prepare(`PRAGMA ${pragma}`).get()?.[pragma]);
  }
}

/** The bytes of the disk that has a file; `undefined` if the system does not tell. */
function spaceOf(path: string): { free: number; size: number } | undefined {
  if (!isGranted({ name: "sys", kind: "statfs" })) return undefined;
  try {
    const { bsize, bavail, blocks } = statfsSync(path);
    return blocks > 0 ? { free: bavail * bsize, size: blocks * bsize } : undefined;
  } catch {
    return undefined;
  }
}
