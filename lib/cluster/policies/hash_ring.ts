/** A hash ring, as used for consistent hashing. */

import { compareHashes, type Hash64, murmurHash64A } from "./murmur_hash.ts";

/** Points of one label on the ring; this number makes the shares of the owners about equal. */
export const DEFAULT_VIRTUAL_NODES = 160;

const SEED = 4_193_360_111;

interface Point extends Hash64 {
  readonly label: string;
}

const encoder = new TextEncoder();

/**
 * Assigns each key to one of a set of labels.
 *
 * Every label has several points on the ring: the hashes of `"<label>:<number>"`. A key belongs to
 * the first point at or after its own hash, or to the very first point if there is none. So all
 * nodes find the same owner for a key, whatever the order of the labels. If a label is removed,
 * only its keys move, spread over the others. A new label gets keys from all others.
 */
export class HashRing {
  /** The labels in the order in which they were given. */
  readonly labels: readonly string[];
  readonly #points: readonly Point[];

  /**
   * Creates a ring with `labels * virtualNodes` points.
   *
   * @param virtualNodes Number of points for each label, a positive integer.
   */
  constructor(labels: readonly string[], virtualNodes: number = DEFAULT_VIRTUAL_NODES) {
    this.labels = [...labels];
    this.#points = [...new Set(labels)]
      .flatMap((label) => pointsOf(label, virtualNodes))
      .sort(comparePoints);
  }

  /** The label that a key belongs to; `undefined` if there are no labels. */
  owner(key: string): string | undefined {
    const points = this.#points;
    const hash = hashOf(key);
    let [from, to] = [0, points.length];
    while (from < to) {
      const middle = (from + to) >>> 1;
      const point = points[middle] as Point; // `middle` is below `to`
      if (compareHashes(point, hash) < 0) from = middle + 1;
      else to = middle;
    }
    return (points[from] ?? points[0])?.label;
  }
}

function pointsOf(label: string, virtualNodes: number): Point[] {
  return Array.from({ length: virtualNodes }, (_, number) => {
    const { high, low } = hashOf(`${label}:${number}`);
    return { high, low, label };
  });
}

function hashOf(text: string): Hash64 {
  return murmurHash64A(encoder.encode(text), SEED);
}

/** Sorts by hash; points with the same hash are sorted by label. */
function comparePoints(one: Point, other: Point): number {
  return compareHashes(one, other) || (one.label < other.label ? -1 : 1);
}
