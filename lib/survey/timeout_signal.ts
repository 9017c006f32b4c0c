/**
 * A deadline for a call and its whole stream. `timeoutMs` covers only the opening of a stream.
 *
 * @module
 */

import { PulsingTimeoutError } from "../errors.ts";
import type { Clock } from "../world/clock.ts";

/** Returns a signal that aborts with the given one, or at the timeout unless it is disposed. */
export function timeLimit(
  clock: Clock,
  operation: string,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
): Disposable & { readonly signal: AbortSignal } {
  const late = new AbortController();
  const timer = clock.setTimer(
    () => late.abort(new PulsingTimeoutError(operation, timeoutMs)),
    timeoutMs,
  );
  return { signal: AbortSignal.any([signal, late.signal]), [Symbol.dispose]: () => timer.cancel() };
}
