/**
 * Bytes as hex digits, and back.
 *
 * Node 24 lacks the standard methods of `Uint8Array` for this, so there a `Buffer` does it.
 *
 * @module
 */

/** The standard methods, as far as a runtime has them. */
type MaybeHexBytes = Pick<Uint8Array, "length"> & { toHex?(): string };
type MaybeHexClass = Pick<Uint8ArrayConstructor, "of"> & {
  fromHex?(digits: string): Uint8Array<ArrayBuffer>;
};

/** Two lower-case digits for each byte. */
export function toHex(bytes: Uint8Array): string {
  const standard: MaybeHexBytes = bytes;
  return standard.toHex?.() ??
    globalThis.Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("hex");
}

/**
 * The bytes of pairs of digits.
 *
 * @throws {SyntaxError} The text is anything else.
 */
export function fromHex(digits: string): Uint8Array<ArrayBuffer> {
  const standard: MaybeHexClass = Uint8Array;
  if (standard.fromHex !== undefined) return standard.fromHex(digits);
  if (/^(?:[\da-f]{2})*$/i.test(digits)) {
    return new Uint8Array(globalThis.Buffer.from(digits, "hex"));
  }
  throw new SyntaxError(`Cannot read bytes of "${digits}": expected pairs of hex digits`);
}
