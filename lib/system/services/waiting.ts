/**
 * Waits with a timeout and an abort signal, as users of queues and topics set them.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import { PulsingTimeoutError } from "../../errors.ts";
import { checkNames } from "../../options.ts";

/** How long to wait. */
interface WaitOptions {
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

const OPTION_NAMES: ReadonlySet<string> = new Set<keyof WaitOptions>(["timeoutMs", "signal"]);

/** Waits for promises, with timeouts on one clock. */
export class Waiting {
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Waits for a promise. After a timeout or an abort, the work behind it goes on.
   *
   * @param operation The name of the work in the timeout error.
   * @throws {PulsingTimeoutError} The promise has not settled in time.
   * @throws The signal's reason.
   */
  async within<R>(work: Promise<R>, operation: string, options: WaitOptions): Promise<R> {
    const { timeoutMs = Infinity, signal } = options;
    const late = new AbortController();
    const expire = () => late.abort(new PulsingTimeoutError(operation, timeoutMs));
    const timer = timeoutMs === Infinity ? undefined : this.#clock.setTimer(expire, timeoutMs);
    const either = signal === undefined ? late.signal : AbortSignal.any([signal, late.signal]);
    try {
      return await untilAborted(work, either);
    } finally {
      timer?.cancel();
    }
  }
}

/**
 * Waits for a promise until a signal aborts. The work behind the promise then goes on.
 *
 * @throws The signal's reason.
 */
export async function untilAborted<R>(work: Promise<R>, signal: AbortSignal): Promise<R> {
  const { promise, reject } = Promise.withResolvers<never>();
  const onAbort = () => reject(signal.reason);
  signal.addEventListener("abort", onAbort, { once: true });
  if (signal.aborted) onAbort();
  try {
    return await Promise.race([work, promise]);
  } finally {
    signal.removeEventListener("abort", onAbort);
  }
}

/**
 * Checks the options of a wait.
 *
 * @param what The method they belong to, for the error message.
 * @throws {TypeError} An option is unknown, or `signal` is no `AbortSignal`.
 * @throws {RangeError} The time is negative or not a number.
 */
export function checkWait(
  what: string,
  options: WaitOptions,
  names: ReadonlySet<string> = OPTION_NAMES,
): void {
  checkNames(what, options, names);
  const { timeoutMs, signal } = options;
  if (timeoutMs !== undefined && !(typeof timeoutMs === "number" && timeoutMs >= 0)) {
    throw new RangeError(`Cannot wait ${String(timeoutMs)} ms in ${what}: expected 0 or more`);
  }
  if (signal !== undefined && !(signal instanceof AbortSignal)) {
    throw new TypeError(`Cannot use "signal" of ${what}: it is no AbortSignal`);
  }
}
