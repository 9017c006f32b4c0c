/**
 * Gives each part of a `TestCluster`, such as a node or the network, its own random numbers. All
 * are derived from the cluster's seed, so a run can be repeated.
 *
 * All faults of a `chaos` are drawn before the first one begins. That is why shrinking can remove
 * some faults without changing the others.
 *
 * @module
 */

import { type Random, seededRandom } from "../base/platform/random.ts";

/** The first number of each part that is not the system of a node. Those have their index. */
export const PART = {
  network: -1,
  traces: -3,
  application: -4,
  disk: -5,
  scenario: -6,
  chaos: -7,
  step: -8,
} as const;

/**
 * Creates the random numbers of one part of a cluster.
 *
 * Each part has its own source. If one part draws more numbers, the others still draw the same.
 *
 * @param seed The seed of the cluster.
 * @param part Numbers that no other part has, for example the index of a node.
 */
export function derivedRandom(seed: number, ...part: readonly number[]): Random {
  const mix = (mixed: number, number: number) =>
    seededRandom(mixed ^ Math.imul(number + 2, 0x9e37_79b1)).next();
  return seededRandom(part.reduce(mix, seed));
}
