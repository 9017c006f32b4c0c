/**
 * The time of the real machine, for code that runs while the globals are simulated.
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";

const { setImmediate: immediate, setTimeout: timeout, clearTimeout: clear } = globalThis;

/** Has the runtime's functions as they were when this module was loaded. */
export const realClock: Clock = {
  now: performance.now.bind(performance),
  wallTime: Date.now,
  setTimer(callback, delayMs) {
    const handle = timeout(callback, delayMs);
    return { cancel: () => clear(handle) };
  },
  defer: (callback) => void immediate(callback),
};
