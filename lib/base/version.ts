/**
 * The version of this package, and how versions compare.
 *
 * @module
 */

/** A test keeps it equal to that of `deno.json`, which not every installation has. */
export const VERSION = "0.7.0";

/** Whether one version, such as "3.51.3", is older than another. */
export function isBefore(version: string, other: string): boolean {
  const sortable = (text: string) => text.replace(/\d+/g, (digits) => digits.padStart(6, "0"));
  return sortable(version) < sortable(other);
}
