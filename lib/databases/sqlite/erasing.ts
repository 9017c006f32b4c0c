/**
 * Erases deleted content from a SQLite file and from its write-ahead log, "the log".
 *
 * SQLite leaves stray copies of rows that it has moved, so deleted data could stay in the file
 * until a rebuild (`VACUUM`) erases them. {@link StrayCopies} decides when to rebuild, and the
 * file's owner must report each write to it.
 *
 * A rebuild follows a delete soon, and other writes later. It writes the whole file to the log,
 * which cannot be emptied while another program keeps reading. So a rebuild waits until emptying
 * the log has succeeded.
 */

import type { DatabaseSync } from "node:sqlite";
import { Backoff } from "../../base/platform/backoff.ts";
import type { Clock, Timer } from "../../base/platform/clock.ts";
import { checkpoint } from "./checkpoints.ts";

/**
 * Makes SQLite overwrite deleted content with zeros.
 *
 * Older versions of a page stay in the log until {@link emptyLog}. And a row that SQLite has moved
 * between pages can leave a copy in their unused space, until {@link rebuildIfSmall}.
 */
export const ERASE_DELETED = "PRAGMA secure_delete = ON";

/** Lets a file give free pages back to a full disk. It must be the first write to a new file. */
export const ALLOW_SHRINKING = "PRAGMA auto_vacuum = INCREMENTAL";

/** A rebuild stops the event loop and all other writers, at this size for some 100 ms. */
const MAX_REBUILT_BYTES = 16 * 1_048_576;

/** How long a rebuild waits for more work after each kind of write. */
const DELAY_MS = { delete: 500, change: 600_000 };
/** The shortest pause between two rebuilds. */
const REST_MS = 30_000;
/** The pauses between retries, while another process is using the file. */
const FIRST_RETRY_MS = 20;
const LAST_RETRY_MS = 2_000;

/**
 * Moves all commits into the main file, and cuts the log to no bytes.
 *
 * @returns `false` if another process is reading or writing at this moment.
 */
export function emptyLog(database: DatabaseSync): boolean {
  return checkpoint(database, "TRUNCATE");
}

/**
 * Writes the database anew, from its rows alone. The result is in the log.
 *
 * It does nothing if the database is too large, or if the runtime forbids a rebuild.
 */
export function rebuildIfSmall(database: DatabaseSync, maxBytes: number = MAX_REBUILT_BYTES): void {
  const query = "SELECT (page_count - freelist_count) * page_size AS bytes " +
    "FROM pragma_page_count, pragma_freelist_count, pragma_page_size";
  if (Number(database.prepare(query).get()?.["bytes"]) > maxBytes) return;
  try {
    database.exec(`PRAGMA temp_store = MEMORY; ${ALLOW_SHRINKING}; VACUUM`);
  } catch (error) {
    // `VACUUM` attaches a database, which Deno allows only with `--allow-all`.
    if (!String(error).includes("too many attached databases")) throw error;
  }
}

/**
 * The steps that erase a file's stray copies. Each returns `false` if the file is in use. They
 * handle all other failures themselves, and never throw.
 */
export interface ErasingSteps {
  emptyLog(): boolean;
  rebuild(): boolean;
}

/** The schedule of one node for one file. */
export class StrayCopies {
  readonly #clock: Clock;
  readonly #steps: ErasingSteps;
  readonly #retries = new Backoff(FIRST_RETRY_MS, LAST_RETRY_MS);
  #timer: Timer | undefined = undefined;
  #dueAt = Infinity;
  #restsUntil = -Infinity;
  /** Whether this node has written since the copies were last erased. */
  #hasWritten = false;
  /** Whether the file is unchanged since a rebuild, so that a retry only has to empty the log. */
  #isRebuilt = false;

  constructor(clock: Clock, steps: ErasingSteps) {
    this.#clock = clock;
    this.#steps = steps;
    this.#plan(clock.now() + DELAY_MS.change); // the last process may have ended before its rebuild
  }

  /** Notes a write. */
  after(write: keyof typeof DELAY_MS): void {
    this.#hasWritten = true;
    this.#isRebuilt = false;
    const dueAt = this.#clock.now() + DELAY_MS[write];
    if (dueAt < this.#dueAt) this.#plan(dueAt);
  }

  /** Tries a last rebuild, if anything was written; `false` if the file is in use. */
  close(): boolean {
    this.#timer?.cancel();
    this.#dueAt = -Infinity; // no write plans another rebuild
    return !this.#hasWritten || this.#erase();
  }

  #plan(dueAt: number): void {
    this.#dueAt = dueAt;
    this.#timer?.cancel();
    const delayMs = Math.max(0, dueAt - this.#clock.now());
    this.#timer = this.#clock.setTimer(() => this.#run(), delayMs);
  }

  #run(): void {
    // A retry that only has to empty the log does not wait for the pause between rebuilds.
    const isResting = !this.#isRebuilt && this.#dueAt < this.#restsUntil;
    if (isResting) return this.#plan(this.#restsUntil);
    if (!this.#erase()) return this.#plan(this.#clock.now() + this.#retries.next());
    this.#retries.reset();
    this.#dueAt = Infinity;
    this.#hasWritten = false;
  }

  #erase(): boolean {
    if (!this.#isRebuilt) {
      if (!this.#steps.emptyLog() || !this.#steps.rebuild()) return false;
      this.#isRebuilt = true;
      this.#restsUntil = this.#clock.now() + REST_MS;
    }
    return this.#steps.emptyLog();
  }
}
