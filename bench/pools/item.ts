/** The work of one item. The threads of the peers import this module. */

import { crc32 } from "node:zlib";

const BLOCK = new Uint8Array(131_072).fill(1);

/** One number to compute. */
export interface Item {
  readonly seed: number;
  readonly bytes: number;
}

/**
 * Computes the checksum of some bytes, and adds the seed.
 *
 * Native code takes the same time in every pool. On Deno, the time of a loop in JavaScript differed
 * severalfold between them.
 */
export function compute({ seed, bytes }: Item): number {
  let checksum = 0;
  for (let left = bytes; left > 0; left -= BLOCK.length) {
    checksum = crc32(left < BLOCK.length ? BLOCK.subarray(0, left) : BLOCK, checksum);
  }
  return (checksum + seed) | 0;
}
