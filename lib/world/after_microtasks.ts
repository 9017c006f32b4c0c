/** The moment between the last microtask and the next I/O. */

import { nextTick } from "node:process";

/** From within a microtask: calls back when none is left, before any timer or I/O. */
export function afterMicrotasks(callback: () => void): void {
  nextTick(callback);
}
