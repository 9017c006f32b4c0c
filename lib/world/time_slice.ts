/**
 * Lets long work that runs in microtasks make way for timers and I/O.
 *
 * @module
 */

import type { Clock } from "./clock.ts";

/** Milliseconds for which the work may hold the event loop. */
const SLICE_MS = 5;

/** Steps between two looks at the clock, each of which costs as much as an item of a stream. */
const STEPS_PER_LOOK = 64;

/**
 * Measures how long work has run in the current turn of the event loop.
 *
 * A simulated clock stands still within a turn, so work on it never pauses.
 */
export class TimeSlice {
  readonly #clock: Clock;
  #steps = 0;
  #turn: { readonly pausesAt: number; readonly next: Promise<void> } | undefined = undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves in the next turn; `undefined` while this turn has time left. */
  pause(): Promise<void> | undefined {
    const now = this.#clock.now();
    const { pausesAt, next } = this.#turn ??= { pausesAt: now + SLICE_MS, next: this.#nextTurn() };
    return now < pausesAt ? undefined : next;
  }

  /** Like {@link TimeSlice.pause}, for work that comes in many small steps. */
  step(): Promise<void> | undefined {
    if (++this.#steps < STEPS_PER_LOOK) return undefined;
    const pause = this.pause();
    if (pause === undefined) this.#steps = 0;
    return pause;
  }

  #nextTurn(): Promise<void> {
    const next = new Promise<void>((resolve) => this.#clock.defer(resolve));
    // Right before the work that waits, so that no new work overtakes it.
    void next.then(() => this.#turn = undefined);
    return next;
  }
}
