/**
 * Lets the calls to a queue's bucket (partition) share their wait for the disk: a group commit.
 *
 * A call writes without waiting, and frees the bucket for the next one. Its answer is held back
 * until a later flush, which covers all calls of that turn of the event loop, and those that came
 * during the flush before. `bucket_log.ts` passes each answer through here.
 *
 * @module
 */

import type { Clock } from "../../base/platform/clock.ts";
import type { Mutex } from "../../base/platform/mutex.ts";

/**
 * While calls come one at a time, only one flush in so many waits for the end of the turn, to see
 * whether more have come. On Deno that wait is a tenth of the CPU time of a lone put.
 */
const PROBED_EVERY = 8;

/** Plans one flush at a time, for all who ask before it begins. */
export class SharedSync {
  readonly #clock: Clock;
  readonly #mutex: Mutex;
  readonly #flush: () => void | Promise<void>;
  #planned: PromiseWithResolvers<void> | undefined = undefined;
  /** How many flushes in a row have had one call each. */
  #lone = 0;
  /** Nothing waits for a later turn on a clock that stands still, such as a simulated one. */
  #isClockRunning = false;

  /** @param mutex Lets one call at a time reach the storage. */
  constructor(clock: Clock, mutex: Mutex, flush: () => void | Promise<void>) {
    this.#clock = clock;
    this.#mutex = mutex;
    this.#flush = flush;
  }

  /** Resolves when all that was written so far is durable. Rejects if its flush fails. */
  wait(): Promise<void> {
    if (this.#planned !== undefined) {
      this.#lone = 0;
      return this.#planned.promise;
    }
    this.#planned = Promise.withResolvers();
    const run = () => {
      void this.#mutex.run(() => this.runPlanned());
    };
    if (this.#isClockRunning && this.#lone % PROBED_EVERY === 0) this.#clock.defer(run);
    else queueMicrotask(run);
    this.#lone++;
    return this.#planned.promise;
  }

  /** Runs the planned flush now, if there is one. Call it within the mutex. It never rejects. */
  async runPlanned(): Promise<void> {
    const planned = this.#planned;
    if (planned === undefined) return;
    this.#planned = undefined;
    try {
      const beganAt = this.#clock.now();
      const flushed = this.#flush();
      this.#isClockRunning = this.#clock.now() > beganAt;
      planned.resolve(await flushed);
    } catch (error) {
      planned.reject(error);
    }
  }
}
