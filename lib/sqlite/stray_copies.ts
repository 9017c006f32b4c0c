/**
 * Decides when a file is rebuilt, to erase the copies that SQLite leaves of rows that it has moved.
 *
 * A rebuild follows a delete soon, and other writes later.
 *
 * @module
 */

import type { Clock, Timer } from "../world/clock.ts";

/** How long a rebuild waits for more work after each kind of write. */
const DELAY_MS = { delete: 500, change: 600_000 };
/** The shortest pause between two rebuilds. */
const REST_MS = 30_000;
/** The pause before a retry, when another process was using the file. */
const RETRY_MS = 20;

/** The schedule of one node for one file. */
export class StrayCopies {
  readonly #clock: Clock;
  readonly #erase: () => boolean;
  #timer: Timer | undefined = undefined;
  #dueAt = Infinity;
  #restsUntil = -Infinity;
  /** Whether this node has written since the last rebuild. */
  #hasWritten = false;

  /** @param erase Rebuilds the file if it can. Returns `false` if another process is using it. */
  constructor(clock: Clock, erase: () => boolean) {
    this.#clock = clock;
    this.#erase = erase;
    this.#plan(clock.now() + DELAY_MS.change); // the last process may have ended before its rebuild
  }

  /** Notes a write. */
  after(write: keyof typeof DELAY_MS): void {
    this.#hasWritten = true;
    const dueAt = this.#clock.now() + DELAY_MS[write];
    if (dueAt < this.#dueAt) this.#plan(dueAt);
  }

  /** Tries a last rebuild, if anything was written. */
  close(): void {
    this.#timer?.cancel();
    this.#dueAt = -Infinity; // no write plans another rebuild
    if (this.#hasWritten) this.#erase();
  }

  #plan(dueAt: number): void {
    this.#dueAt = dueAt;
    this.#timer?.cancel();
    const startAt = Math.max(dueAt, this.#restsUntil);
    const delayMs = Math.max(0, startAt - this.#clock.now());
    this.#timer = this.#clock.setTimer(() => this.#run(), delayMs);
  }

  #run(): void {
    if (!this.#erase()) return this.#plan(this.#clock.now() + RETRY_MS);
    this.#dueAt = Infinity;
    this.#hasWritten = false;
    this.#restsUntil = this.#clock.now() + REST_MS;
  }
}
