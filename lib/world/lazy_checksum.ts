/**
 * The checksum of `checksum.ts`, for code that every program loads and few use.
 *
 * @module
 */

/** Like `checksumOf`. The first call loads `node:zlib`, which takes some milliseconds. */
export function lazyChecksumOf(parts: readonly Uint8Array[]): number {
  const { crc32 } = globalThis.process.getBuiltinModule("node:zlib");
  return parts.reduce((sum, bytes) => crc32(bytes, sum), 0);
}
