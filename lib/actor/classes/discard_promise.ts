/**
 * Promises that the user's code returned where a plain value was expected.
 *
 * @module
 */

import { isThenable } from "./methods.ts";

/**
 * Ignores the rejection of a promise that is not used; otherwise it would end the process.
 *
 * @returns Whether the value is a promise.
 */
export function discardPromise(value: unknown): boolean {
  if (typeof value !== "object" || value === null || !isThenable(value)) return false;
  Promise.resolve(value).catch(() => {}); // the caller reports that a promise was not expected
  return true;
}
