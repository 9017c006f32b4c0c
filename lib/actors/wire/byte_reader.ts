/**
 * The lowest layer of the decoder of messages: reads MessagePack numbers, strings and raw bytes
 * from an array, and checks that each lies within it.
 *
 * @module
 */

import { copyOf } from "./typed_array_decoding.ts";
import { uint32At } from "./big_endian.ts";
import { malformed } from "./malformed.ts";

/** Up to this length, a loop decodes a string faster than `TextDecoder`. */
const SHORT_STRING = 24;

/**
 * A reusable array of character codes for each short length. Appending characters instead would
 * create a string for each one.
 */
const CODES = /* @__PURE__ */ codeArrays();

/** The size of the cache for keys of objects, which are often the same in many messages. */
const KEY_SLOTS = 256;

/** The longest key that is cached. */
const MAX_CACHED_KEY = 24;
const SLOT_BYTES = 1 + MAX_CACHED_KEY;

/** The cached keys of all readers. */
const keys: string[] = /* @__PURE__ */ new Array(KEY_SLOTS).fill("");
/** Each key as it was read, with its head. Bytes compare faster than the characters of a string. */
const keyBytes = /* @__PURE__ */ new Uint8Array(KEY_SLOTS * SLOT_BYTES);

/** Keeps a leading U+FEFF: it is part of the string, not a byte order mark. */
const textDecoder = /* @__PURE__ */ new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Reads a part of an array from its beginning to its end.
 *
 * Each read fails with `"not-decodable"` if there are too few bytes left.
 */
export class ByteReader {
  /** The index of the next byte. */
  position = 0;
  #bytes: Uint8Array = new Uint8Array(0);
  #end = 0;
  #lastView: DataView | undefined = undefined;

  /** Begins to read the bytes between two positions of an array. */
  begin(bytes: Uint8Array, start: number, end: number): void {
    if (bytes !== this.#bytes) this.#lastView = undefined;
    this.#bytes = bytes;
    this.position = start;
    this.#end = end;
  }

  /** How many bytes are left. */
  get left(): number {
    return this.#end - this.position;
  }

  byte(): number {
    if (this.position >= this.#end) throw malformed("it is truncated");
    return this.#bytes[this.position++] as number; // in range
  }

  uint16(): number {
    const at = this.#skip(2);
    const bytes = this.#bytes;
    return ((bytes[at] as number) << 8) | (bytes[at + 1] as number); // in range
  }

  uint32(): number {
    return uint32At(this.#bytes, this.#skip(4));
  }

  float64(): number {
    return this.#view.getFloat64(this.#skip(8));
  }

  /** Reads a number whose first byte, which says its type, was read before. */
  number(head: number): number | bigint {
    switch (head) {
      case 0xca:
        return this.#view.getFloat32(this.#skip(4));
      case 0xcb:
        return this.float64();
      case 0xcc:
        return this.byte();
      case 0xcd:
        return this.uint16();
      case 0xce:
        return this.uint32();
      case 0xcf:
        return exactly(this.#view.getBigUint64(this.#skip(8)));
      case 0xd0:
        return this.byte() << 24 >> 24;
      case 0xd1:
        return this.uint16() << 16 >> 16;
      case 0xd2:
        return this.uint32() | 0;
      case 0xd3:
        return exactly(this.#view.getBigInt64(this.#skip(8)));
      default:
        throw malformed(`byte ${head} does not begin a value`);
    }
  }

  /** Reads UTF-8 of a length in bytes. */
  string(length: number): string {
    const start = this.#skip(length);
    const bytes = this.#bytes;
    if (length > SHORT_STRING) return textDecoder.decode(bytes.subarray(start, start + length));
    const codes = CODES[length] as number[]; // there is one for each short length
    for (let index = start; index < start + length; index++) {
      const code = bytes[index] as number; // in range after the skip
      if (code >= 0x80) return textDecoder.decode(bytes.subarray(start, start + length));
      codes[index - start] = code;
    }
    return textOf(codes);
  }

  /**
   * Reads a short string with its head, if the next value is one: the key of an object.
   *
   * A key that is in the cache is neither decoded nor hashed.
   */
  shortKey(): string | undefined {
    const bytes = this.#bytes;
    const head = bytes[this.position] as number; // past the end the check of the length fails
    const length = head & 0x1f;
    const start = this.position + 1;
    if ((head & 0xe0) !== 0xa0 || length > MAX_CACHED_KEY || start + length > this.#end) {
      return undefined;
    }
    const first = bytes[start] ?? 0;
    const last = bytes[start + length - 1] ?? 0;
    const slot = (length * 31 + first * 7 + last) % KEY_SLOTS;
    const at = slot * SLOT_BYTES;
    let same = 0;
    while (same <= length && keyBytes[at + same] === bytes[start - 1 + same]) same++;
    if (same > length) {
      this.position = start + length;
      return keys[slot];
    }
    this.position = start;
    const key = this.string(length); // first, so that a throw leaves the slot intact
    keys[slot] = key;
    for (; same <= length; same++) keyBytes[at + same] = bytes[start - 1 + same] as number; // in range
    return key;
  }

  /** Copies bytes into an array of their own. */
  copy(length: number): Uint8Array {
    const start = this.#skip(length);
    return copyOf(this.#bytes, start, start + length);
  }

  /** A view of the bytes, made on first use: only floats and integers of 64 bits need it. */
  get #view(): DataView {
    if (this.#lastView !== undefined) return this.#lastView;
    const { buffer, byteOffset, byteLength } = this.#bytes;
    this.#lastView = new DataView(buffer, byteOffset, byteLength);
    return this.#lastView;
  }

  /** Skips some bytes and returns the position of the first. */
  #skip(length: number): number {
    const { position } = this;
    if (length > this.#end - position) throw malformed("it is truncated");
    this.position = position + length;
    return position;
  }
}

/** Converts a 64-bit integer, which other encoders may send, to a number if that is exact. */
function exactly(integer: bigint): number | bigint {
  const number = Number(integer);
  return Number.isSafeInteger(number) ? number : integer;
}

/**
 * Builds a string from character codes. For short strings a plain call takes 60 % of the time of
 * `apply`.
 */
function textOf(codes: number[]): string {
  const { fromCharCode } = String;
  // Each case reads only the codes that exist.
  const c = codes as [number, number, number, number, number, number, number, number];
  switch (codes.length) {
    case 1:
      return fromCharCode(c[0]);
    case 2:
      return fromCharCode(c[0], c[1]);
    case 3:
      return fromCharCode(c[0], c[1], c[2]);
    case 4:
      return fromCharCode(c[0], c[1], c[2], c[3]);
    case 5:
      return fromCharCode(c[0], c[1], c[2], c[3], c[4]);
    case 6:
      return fromCharCode(c[0], c[1], c[2], c[3], c[4], c[5]);
    case 7:
      return fromCharCode(c[0], c[1], c[2], c[3], c[4], c[5], c[6]);
    case 8:
      return fromCharCode(c[0], c[1], c[2], c[3], c[4], c[5], c[6], c[7]);
    default:
      return fromCharCode.apply(undefined, codes);
  }
}

function codeArrays(): number[][] {
  return Array.from({ length: SHORT_STRING + 1 }, (_, length) => Array.from({ length }, () => 0));
}
