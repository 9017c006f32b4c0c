/**
 * Aborts a signal, and finds out whether anybody learns of that.
 *
 * @module
 */

import { getEventListeners } from "node:events";

/**
 * Aborts a controller. Calls `onNoticed` if its signal has a listener, and later whenever code
 * looks at the signal. A signal from `AbortSignal.any` is not watched.
 */
export function abortAndWatch(
  controller: AbortController,
  reason: unknown,
  onNoticed: () => void,
): void {
  const { signal } = controller;
  if (getEventListeners(signal, "abort").length > 0) onNoticed();
  controller.abort(reason);
  for (const name of ["aborted", "reason", "throwIfAborted"]) {
    const get = () => {
      onNoticed();
      return Reflect.get(AbortSignal.prototype, name, signal);
    };
    Object.defineProperty(signal, name, { get });
  }
}
