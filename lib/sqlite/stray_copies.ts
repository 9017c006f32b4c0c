/**
 * Decides when a file is freed of the copies that SQLite leaves of rows that it has moved.
 *
 * A pass goes through the whole file in steps. It follows a delete soon, and other writes later.
 *
 * @module
 */

import type { Clock, Timer } from "../world/clock.ts";

/** How long a pass waits for more work after each kind of write. */
const DELAY_MS = { delete: 500, change: 600_000 };
/** The pause after a pass: at least this time, and so many times as long as the pass has taken. */
const [MIN_REST_MS, REST_FACTOR] = [30_000, 10];
/** The pause between two steps. */
const STEP_MS = 20;
/** How long closing goes on with a pass. */
const CLOSE_MS = 2_000;

/** Returns where to go on, which is `from` if the file is busy; `undefined` at the end. */
type Step = (from: number) => number | undefined;

/** The passes of one node over one file. */
export class StrayCopies {
  readonly #clock: Clock;
  readonly #step: Step;
  #timer: Timer | undefined = undefined;
  #dueAt = Infinity;
  #restsUntil = -Infinity;
  #isRunning = false;
  /** Whether this node has written since the last pass began. */
  #hasWritten = false;

  constructor(clock: Clock, step: Step) {
    this.#clock = clock;
    this.#step = step;
    this.#plan(clock.now() + DELAY_MS.change); // the last process may have ended before its pass
  }

  /** Notes a write. */
  after(write: keyof typeof DELAY_MS): void {
    this.#hasWritten = true;
    const dueAt = this.#clock.now() + DELAY_MS[write];
    if (dueAt < this.#dueAt) this.#plan(dueAt);
  }

  /** Makes a last pass, as far as time and other processes allow. */
  close(): void {
    this.#timer?.cancel();
    this.#dueAt = -Infinity; // no write plans another pass
    if (!this.#hasWritten && !this.#isRunning) return;
    const end = this.#clock.now() + CLOSE_MS;
    for (let from = 0, next; this.#clock.now() < end; from = next) {
      if ((next = this.#step(from) ?? from) === from) return;
    }
  }

  #plan(dueAt: number): void {
    this.#dueAt = dueAt;
    if (this.#isRunning || dueAt === Infinity) return;
    this.#timer?.cancel();
    const delayMs = Math.max(0, Math.max(dueAt, this.#restsUntil) - this.#clock.now());
    this.#timer = this.#clock.setTimer(() => {
      this.#dueAt = Infinity;
      this.#hasWritten = false;
      this.#run(0, this.#clock.now());
    }, delayMs);
  }

  #run(from: number, began: number): void {
    const [next, now] = [this.#step(from), this.#clock.now()];
    this.#isRunning = next !== undefined;
    if (next !== undefined) {
      this.#timer = this.#clock.setTimer(() => this.#run(next, began), STEP_MS);
      return;
    }
    this.#restsUntil = now + Math.max(MIN_REST_MS, REST_FACTOR * (now - began));
    this.#plan(this.#dueAt);
  }
}
