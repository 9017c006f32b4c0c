/**
 * `ClusterTime`: lets the simulated time of a test cluster pass.
 *
 * @module
 */

import { PulsingRuntimeError } from "../errors.ts";
import type { ManualClock } from "./time/manual_clock.ts";
import {
  checkUntil,
  checkWithin,
  until,
  type UntilOptions,
  type WithinOptions,
} from "./time/until.ts";
import type { TimeControl } from "./clock_registry.ts";

/** The default time limit of waits, in milliseconds of simulated time. */
export const WITHIN_MS = 60_000;
const STEP_MS = 10;

/** A call that lets time pass, and has not ended. */
interface PendingCall {
  promise?: Promise<unknown>;
}

/** Moves the clock of a cluster for its test, until the cluster is disposed. */
export class ClusterTime implements TimeControl {
  readonly where: () => string;
  readonly #clock: ManualClock;
  /** The call that moves the clock, and others that are about to be refused because of it. */
  readonly #pending = new Set<PendingCall>();
  #isOver = false;

  /** @param where Tells the current time and the seed of the run, for error messages. */
  constructor(clock: ManualClock, where: () => string) {
    this.#clock = clock;
    this.where = where;
  }

  now(): number {
    return this.#clock.now();
  }

  /** Lets time pass; see `TestCluster.advance`. */
  advance(ms: number): Promise<void> {
    return this.#track(async () => void await this.#advance(() => false, ms));
  }

  /**
   * Lets time pass until a condition holds, which is checked after each callback.
   *
   * @returns Whether it held in time.
   */
  advanceUntil(isDone: () => boolean, withinMs: number): Promise<boolean> {
    return this.#track(() => this.#advance(isDone, withinMs));
  }

  /** Lets time pass until a promise settles; see `TestCluster.run`. */
  run<T>(promise: PromiseLike<T>, options: WithinOptions): Promise<T> {
    return this.#track(async () => {
      checkWithin(options);
      if (typeof promise?.then !== "function") {
        throw new TypeError(`Cannot run ${String(promise)}: expected a promise`);
      }
      return await this.#settled(promise, options.withinMs ?? WITHIN_MS);
    });
  }

  /** Lets time pass until a condition holds; see `TestCluster.until`. */
  until<T>(condition: () => T | Promise<T>, options: UntilOptions): Promise<T> {
    return this.#track(async () => {
      checkUntil(condition, options); // first, because the two times are added below
      const { withinMs = WITHIN_MS, stepMs = STEP_MS } = options;
      const where = () => Promise.resolve(this.where());
      const seen = until(this.#clock, condition, { ...options, withinMs, stepMs }, where);
      return await this.#settled(seen, withinMs + stepMs);
    });
  }

  /**
   * Ends all calls that let time pass. They reject, but need no handler.
   *
   * A test often disposes its cluster because an assertion failed. An unhandled rejection would
   * hide that error.
   */
  async end(): Promise<void> {
    this.#isOver = true;
    await Promise.allSettled([...this.#pending].map(({ promise }) => promise));
  }

  async #settled<T>(promise: PromiseLike<T>, withinMs: number): Promise<T> {
    let isPending = true;
    const over = () => void (isPending = false);
    promise.then(over, over);
    if (await this.#advance(() => !isPending, withinMs)) return await promise;
    const state = `it took more than ${withinMs} ms, ${this.where()}`;
    throw new PulsingRuntimeError(`Cannot run promise: ${state}`, { kind: "timeout" });
  }

  async #advance(isDone: () => boolean, withinMs: number): Promise<boolean> {
    const isDoneNow = await this.#clock.advanceUntil(() => isDone() || this.#isOver, withinMs);
    if (isDone() || !this.#isOver) return isDoneNow;
    const text = `Cannot let time pass: the cluster is disposed, ${this.where()}`;
    throw new PulsingRuntimeError(text, { kind: "shutdown" });
  }

  /** Starts a call, and remembers it until it has ended. */
  #track<T>(work: () => Promise<T>): Promise<T> {
    const call: PendingCall = {};
    const promise = (async () => {
      try {
        return await work();
      } finally {
        this.#pending.delete(call);
      }
    })();
    call.promise = promise;
    this.#pending.add(call);
    return promise;
  }
}
