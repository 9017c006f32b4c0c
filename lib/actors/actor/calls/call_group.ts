/**
 * Lets calls to actors listen to their abort signal. A call group is a signal that cancels many
 * calls with a single listener, as `$map` of an actor pool needs, which makes one call for each
 * item (`pool/pool_map.ts`).
 *
 * @module
 */

import { LinkedQueue } from "../../../base/platform/linked_queue.ts";

/** For each group's signal, the abort callbacks of the calls that use it. */
const groups = new WeakMap<AbortSignal, LinkedQueue<() => void>>();

/**
 * Makes a controller whose signal is meant for a great many calls.
 *
 * They share one listener, since adding and removing one for each call took a sixth of the time of
 * an item of `$map`. Only for signals of this package: users can count the listeners of theirs.
 */
export function callGroup(): AbortController {
  const controller = new AbortController();
  const calls = new LinkedQueue<() => void>();
  groups.set(controller.signal, calls);
  controller.signal.addEventListener("abort", () => {
    while (calls.size > 0) calls.shift()?.();
  });
  return controller;
}

/**
 * Calls back when a signal aborts.
 *
 * @returns Removes the callback.
 */
export function whenAborted(signal: AbortSignal, callback: () => void): () => void {
  const calls = groups.get(signal);
  if (calls === undefined) {
    signal.addEventListener("abort", callback, { once: true });
    return () => signal.removeEventListener("abort", callback);
  }
  const node = calls.add(callback);
  return () => calls.delete(node);
}
