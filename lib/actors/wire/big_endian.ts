/** Reads big-endian integers from bytes, such as the length in front of a frame. */

/** Reads an unsigned 32-bit integer; the array must have all four bytes. */
export function uint32At(bytes: Uint8Array, at: number): number {
  return (((bytes[at] as number) << 24) | ((bytes[at + 1] as number) << 16) |
    ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number)) >>> 0;
}
