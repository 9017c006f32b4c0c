/**
 * Measures how long the code of a node's actors takes. That tells the dispatcher when to yield, and
 * the node which code has blocked the event loop.
 */

import { outsideScopes } from "../../base/platform/async_scope.ts";
import type { Clock, Timer } from "../../base/platform/clock.ts";

/** The delay of the timer whose lateness is measured, in milliseconds. */
export const PERIOD_MS = 100;

/** How long the timer keeps running after the last work, which may continue after an `await`. */
const LINGER_MS = 10_000;

/**
 * The most clock readings in one period while `onBusy` is not set. Together they take about 0.1 ms.
 */
const READINGS = 1_000;

/** The shortest time that counts as a block, in milliseconds. */
const BLOCK_MS = 200;

/** Identifies running code, such as the handler of a message. */
export interface Activity {
  readonly cell: { readonly label: string } | undefined;
  readonly method: string | undefined;
}

/** A long time in which the thread could do nothing else. */
export interface Block {
  readonly ms: number;
  readonly by: Activity | undefined;
  /** Whether `by` was measured rather than guessed. */
  readonly isCertain: boolean;
  /** The CPU time of the process since the last timer or block; absent if it is not read. */
  readonly cpuMs?: number;
}

/**
 * Times the work of one thread, at a cost that does not grow with the rate of calls.
 *
 * The user's code is timed from its start to its first `await`. A timer detects all other delays.
 * No runtime reports which code ran after an `await`, so such a delay is attributed, as a guess, to
 * the first code that is seen after it.
 */
export class LoopWatch {
  /**
   * Whether this period's clock readings are used up, or the watch has stopped. While true, callers
   * skip {@link LoopWatch.time} and {@link LoopWatch.resumed}.
   */
  isResting = false;
  /** The last reading of the clock, in whole milliseconds. It is at most about one period old. */
  now = 0;
  /** The time that work is known to have taken, in milliseconds. It stays 0 in simulated time. */
  busyMs = 0;
  /** Called with the time that each activity took. While it is set, all work is timed. */
  onBusy: ((by: Activity, ms: number) => void) | undefined = undefined;
  /** Called with the lateness of each timer. */
  onDelay: ((delayMs: number) => void) | undefined = undefined;
  readonly #clock: Clock;
  readonly #timers: Clock | undefined;
  readonly #onBlock: (block: Block) => void;
  readonly #cpuLap: (() => number) | undefined;
  #timer: Timer | undefined = undefined;
  /** When the timer should fire; `Infinity` while none is set. */
  #dueAt = Infinity;
  /** The last reading of the clock. Time up to it has been accounted for. */
  #readAt = 0;
  /** Until then, each tick sets the timer again. */
  #awakeUntil = 0;
  /** The readings since the last tick. */
  #readings = 0;
  /** The innermost activity that `time` is running. */
  #current: Activity | undefined = undefined;
  #isStopped = false;

  /**
   * @param timers Sets timers that keep no process alive; absent where time is simulated.
   * @param cpuTimeMs Reads the CPU time of the process; absent in simulations.
   */
  constructor(
    clock: Clock,
    timers: Clock | undefined,
    onBlock: (block: Block) => void,
    cpuTimeMs?: () => number,
  ) {
    this.#cpuLap = cpuTimeMs && laps(cpuTimeMs);
    this.#clock = clock;
    this.#timers = timers;
    this.#onBlock = onBlock;
  }

  /** How long the timer is overdue. */
  get delayMs(): number {
    return Math.max(0, this.#clock.now() - this.#dueAt);
  }

  /** Runs code, and times it unless the watch is resting. */
  run<R>(by: Activity, body: () => R): R {
    return this.isResting ? body() : this.time(by, body);
  }

  /**
   * Runs code, and credits its time to an activity.
   *
   * @param cause The activity that led to this one, and so ran just before it.
   */
  time<R>(by: Activity, body: () => R, cause?: Activity): R {
    const outer = this.#current;
    this.#read(cause);
    this.#current = by;
    this.keepAwake();
    try {
      return body();
    } finally {
      this.#read(undefined);
      this.#current = outer;
    }
  }

  /** Notes that an activity has just run after an `await`. */
  resumed(by: Activity): void {
    this.#read(by);
    this.keepAwake();
  }

  /** Measures delays for the next seconds, even if no work comes. */
  keepAwake(): void {
    if (this.#timers === undefined || this.#isStopped) return;
    if (this.#timer === undefined) this.#setTimer(this.#timers);
    this.#awakeUntil = this.#readAt + LINGER_MS;
  }

  /** Ends the watch for good. The node calls it when it closes. */
  stop(): void {
    this.#isStopped = true;
    this.isResting = true;
    this.#timer?.cancel();
    this.#dueAt = Infinity;
  }

  /**
   * Accounts for the time since the last reading.
   *
   * `suspect` gets the blame if no activity is being timed.
   */
  #read(suspect: Activity | undefined): void {
    const now = this.#clock.now();
    const isCertain = this.#current !== undefined;
    // Until the timer was due, the thread may have been idle.
    const ms = now - (isCertain ? this.#readAt : Math.max(this.#readAt, this.#dueAt));
    const by = this.#current ?? suspect;
    this.#readAt = now;
    this.now = Math.floor(now);
    if (ms > 0 && this.#timers !== undefined) this.busyMs += ms;
    this.#readings++;
    // It rests only while a timer is set, since the next tick has to end the rest.
    if (this.#readings >= READINGS && this.#timer && !this.onBusy) this.isResting = true;
    if (by !== undefined && (isCertain || ms > 0)) this.onBusy?.(by, ms);
    if (ms < BLOCK_MS) return;
    this.#onBlock({ ms, by, isCertain, ...(this.#cpuLap && { cpuMs: this.#cpuLap() }) });
  }

  #setTimer(timers: Clock): void {
    this.#readAt = this.#clock.now();
    this.#dueAt = this.#readAt + PERIOD_MS;
    this.#timer = outsideScopes(() => timers.setTimer(() => this.#tick(timers), PERIOD_MS));
  }

  #tick(timers: Clock): void {
    this.#read(undefined);
    this.#cpuLap?.(); // so that the lap of a block begins shortly before it
    this.onDelay?.(this.delayMs);
    this.#timer = undefined;
    this.#dueAt = Infinity;
    this.#readings = 0;
    this.isResting = this.#isStopped;
    if (this.#readAt < this.#awakeUntil) this.#setTimer(timers);
  }
}

/** Returns a function that returns how much a reading has grown since its last call. */
function laps(read: () => number): () => number {
  let last = read();
  return () => {
    const before = last;
    last = read();
    return Math.round(last - before);
  };
}
