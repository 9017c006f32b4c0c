/**
 * Checks of arguments. Without them a mistake in a test could look like a test that passes.
 *
 * @module
 */

/**
 * Checks a time.
 *
 * @param what What the time is, for the error message.
 * @returns The time in milliseconds: finite, and not negative.
 * @throws {TypeError} It is not a number.
 * @throws {RangeError} It is out of range.
 */
export function checkMs(what: string, ms: unknown): number {
  const number = checkNumber(what, ms);
  if (number >= 0 && number < Infinity) return number;
  throw new RangeError(`Cannot set ${what} to ${number}: expected 0 ms or more`);
}

/**
 * Checks a whole number.
 *
 * @param what What the number counts, for the error message.
 * @param least The smallest allowed number.
 * @throws {TypeError} It is not a number.
 * @throws {RangeError} It is too small or not whole.
 */
export function checkCount(what: string, count: unknown, least: number): number {
  const number = checkNumber(what, count);
  if (Number.isSafeInteger(number) && number >= least) return number;
  throw new RangeError(`Cannot set ${what} to ${number}: expected a whole number from ${least} on`);
}

/**
 * Checks a probability.
 *
 * @throws {TypeError} It is not a number.
 * @throws {RangeError} It is not between 0 and 1.
 */
export function checkRate(rate: unknown): number {
  const number = checkNumber("rate", rate);
  if (number >= 0 && number <= 1) return number;
  throw new RangeError(`Cannot set rate to ${number}: expected 0 to 1`);
}

/** @throws {TypeError} The value is not a function. */
export function checkFunction(what: string, value: unknown): void {
  if (typeof value === "function") return;
  throw new TypeError(`Cannot set ${what} to ${String(value)}: expected a function`);
}

function checkNumber(what: string, value: unknown): number {
  if (typeof value === "number") return value;
  const text = typeof value === "string" ? `"${value}"` : String(value);
  throw new TypeError(`Cannot set ${what} to ${text}: expected a number`);
}
