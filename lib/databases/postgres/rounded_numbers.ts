/**
 * Finds numbers in JSON from PostgreSQL that `JSON.parse` rounds. A `bigint` or a `numeric` can
 * have more digits than a number of JavaScript.
 *
 * @module
 */

/** Why such a number is refused, and what to write. */
export const ROUNDED: string = "JavaScript would round it, cast it to text as in " +
  "jsonb_build_object('id', id::text), or to float8 if it may be rounded";

/** A string without escapes, or a long number. Up to 15 digits always survive. */
const STRING_OR_LONG_NUMBER = /"[^"]*"|[\d.]{16,}/g;

/**
 * Whether a number in the text of a `jsonb` value has other digits after parsing. Such a text has
 * no exponents. `0.1` and `1.50` keep their digits, since they are printed as the same values.
 */
export function hasRoundedNumber(json: string): boolean {
  // A reviver would see each number's source too, but it overflows the stack on deep values.
  for (const [token] of json.replace(/\\./g, "").matchAll(STRING_OR_LONG_NUMBER)) {
    if (token[0] !== '"' && digitsOf(token) !== digitsOf(String(Number(token)))) return true;
  }
  return false;
}

/** The digits of a number from the first to the last that is not zero, without its exponent. */
function digitsOf(number: string): string | undefined {
  return /[1-9](?:\d*[1-9])?/.exec(number.replace(".", ""))?.[0];
}
