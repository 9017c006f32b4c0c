/**
 * Checks the option `limits` of an app.
 *
 * @module
 */

import { checkNames } from "../options.ts";

/**
 * Fills in the defaults.
 *
 * @throws {TypeError} A limit is unknown.
 * @throws {RangeError} A limit is not a positive number.
 */
export function resolveAppLimits<L extends object>(defaults: L, given: Partial<L> = {}): L {
  checkNames('"limits"', given, new Set(Object.keys(defaults)));
  const entries = Object.entries(given).filter(([, value]) => value !== undefined);
  for (const [name, value] of entries) {
    if (typeof value === "number" && value > 0) continue;
    throw new RangeError(`Cannot set limit "${name}" to ${value}: expected a positive number`);
  }
  return { ...defaults, ...Object.fromEntries(entries) };
}
