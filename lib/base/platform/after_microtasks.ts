/** The moment between the last microtask and the next I/O. */

import { nextTick } from "node:process";

/**
 * Calls back once the microtask queue is empty, before any timer or I/O. Call it from a microtask.
 */
export function afterMicrotasks(callback: () => void): void {
  nextTick(callback);
}
