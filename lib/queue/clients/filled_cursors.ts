/**
 * Finds the buckets of a reader that have fetched records, without looking at all of them.
 *
 * @module
 */

import type { BucketCursor } from "./bucket_cursor.ts";

/** What the index needs of a cursor. */
type Cursor = Pick<BucketCursor, "available" | "onFilled">;

/** An index of one list of cursors. A cursor reports to the newest index that has it. */
export class FilledCursors<C extends Cursor = BucketCursor> {
  readonly all: readonly C[];
  /** A bit for each cursor that may have records. The search that finds it empty clears the bit. */
  readonly #bits: Int32Array;

  constructor(all: readonly C[]) {
    this.all = all;
    const bits = this.#bits = new Int32Array(Math.ceil(all.length / 32));
    for (const [index, cursor] of all.entries()) {
      cursor.onFilled = () => bits[index >> 5] = (bits[index >> 5] ?? 0) | 1 << index % 32;
      cursor.onFilled();
    }
  }

  /** Whether they have at least this many records together. */
  have(count: number): boolean {
    for (let index = this.#from(0); index >= 0; index = this.#from(index + 1)) {
      count -= this.all[index]?.available ?? 0;
      if (count <= 0) return true;
    }
    return false;
  }

  /** The index of the next cursor with records, from `first` on and around the end; -1 for none. */
  next(first: number): number {
    const index = this.#from(first);
    return index < 0 ? this.#from(0) : index;
  }

  /** The indexes of the next `most` cursors with records, in ascending order. */
  several(first: number, most: number): number[] {
    const found: number[] = [];
    for (let index = this.next(first); index >= 0 && index !== found[0];) {
      if (found.push(index) === most) break;
      index = this.next(index + 1);
    }
    return found.sort((one, other) => one - other);
  }

  #from(first: number): number {
    const bits = this.#bits;
    for (let word = first >> 5, mask = -1 << first % 32; word < bits.length; word++, mask = -1) {
      for (let left = (bits[word] ?? 0) & mask; left !== 0; left &= left - 1) {
        const lowest = left & -left;
        const index = 32 * word + 31 - Math.clz32(lowest);
        if (this.all[index]?.available !== 0) return index;
        bits[word] = (bits[word] ?? 0) ^ lowest;
      }
    }
    return -1;
  }
}
