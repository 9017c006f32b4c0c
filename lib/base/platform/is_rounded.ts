/**
 * Tells whether JavaScript rounds a number that another language has written.
 *
 * @module
 */

/**
 * Whether a number without an exponent has other digits after parsing. `0.1` and `1.50` keep their
 * digits, since they are printed as the same values. Up to 15 digits always survive.
 */
export function isRounded(literal: string): boolean {
  return digitsOf(literal) !== digitsOf(String(Number(literal)));
}

/** The digits of a number from the first to the last that is not zero, without its exponent. */
function digitsOf(number: string): string | undefined {
  return /[1-9](?:\d*[1-9])?/.exec(number.replace(".", ""))?.[0];
}
