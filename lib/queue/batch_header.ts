/**
 * The header of a batch, which identifies it.
 *
 * If the answer to a `put` is lost, the writer does not know whether its batch was stored. It sends
 * the batch again, and the bucket searches its log for the header.
 *
 * @module
 */

import { fromHex, toHex } from "../world/hex.ts";

/** The length of a header: the id of the writer, and a number that counts its batches. */
export const HEADER_BYTES = 24;

const ID_BYTES = 16;

/**
 * Writes the header of a batch.
 *
 * @param bytes The batch, which begins with {@link HEADER_BYTES} free bytes.
 * @param writerId The id of the writer: 32 hex digits.
 * @param serial A different number for each batch of this writer.
 */
export function writeHeader(bytes: Uint8Array, writerId: string, serial: number): void {
  bytes.set(fromHex(writerId));
  new DataView(bytes.buffer, bytes.byteOffset + ID_BYTES).setFloat64(0, serial);
}

/** Whether two batches are the same one, sent twice. */
export function isSameBatch(one: Uint8Array, other: Uint8Array): boolean {
  for (let index = HEADER_BYTES - 1; index >= 0; index--) {
    if (one[index] !== other[index]) return false;
  }
  return one.length === other.length;
}

/** The header as text, for use as a key. */
export function headerOf(bytes: Uint8Array): string {
  return toHex(bytes.subarray(0, HEADER_BYTES));
}
