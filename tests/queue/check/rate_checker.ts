/** Checks the starts of jobs against a rate limit. */

import type { RateLimit } from "../../../mod.ts";

/** The first start that exceeds the limit in some window, in words; `undefined` if none does. */
export function overfullWindow(
  starts: readonly number[],
  { count, perMs }: RateLimit,
): string | undefined {
  const times = starts.toSorted((one, other) => one - other);
  const first = times.findIndex((time, index) => (times[index + count] ?? Infinity) - time < perMs);
  if (first < 0) return undefined;
  return `${count + 1} starts from ${times[first]} to ${times[first + count]}, within ${perMs} ms`;
}

/** The share of the limit that was used in some whole windows after the first start. */
export function usedShare(
  starts: readonly number[],
  { count, perMs }: RateLimit,
  windows: number,
): number {
  const end = Math.min(...starts) + windows * perMs;
  return starts.filter((time) => time < end).length / (windows * count);
}
