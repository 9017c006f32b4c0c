/**
 * What makes decoding faster on a node, and what the client for browsers leaves out: quicker
 * strings and lists of floats, and a cache of the keys of objects. Neither may change a value or an
 * error.
 */

import { isTestedRuntime } from "../../base/platform/runtime.ts";
import { ByteReader } from "./byte_reader.ts";

/** The longest string that is cached although it is no key, such as "assistant" or "paid". */
const MAX_CACHED_VALUE = 12;

/** A shorter list of floats does not repay its own loop. */
const MIN_FLOATS = 16;

/** The lengths in bytes for which {@link utf8Slice} is the fastest way, up to twice as fast. */
const SLICED = "Bun" in globalThis ? { least: 2, most: 4_096 } : { least: 9, most: 160 };

interface BufferClass {
  readonly prototype: { utf8Slice?(this: Uint8Array, start: number, end: number): string };
}

/** The language does not declare this class. */
const { Buffer } = globalThis as { readonly Buffer?: BufferClass };

/** It decodes like `TextDecoder`, and needs no view for each string. It is not documented. */
const utf8Slice = isTestedRuntime() ? Buffer?.prototype.utf8Slice : undefined;

/** An object with more keys is usually a dictionary, whose keys do not repeat. */
const MAX_KEYS = 64;
/** When this many shapes have been made, the cache is emptied. */
const MAX_SHAPES = 1_024;
/** How many keys are tried after a shape. A further one replaces the oldest. */
const MAX_BRANCHES = 8;
/**
 * One of this many unknown objects is learned, so that keys which never repeat cost little. It is a
 * prime, so that the turn does not always fall on the same part of a value that is repeated.
 */
const MISSES_PER_LESSON = 251;
/**
 * The keys that need no check, and whose bytes are a head and their character codes: up to 31 of
 * ASCII. The decoder refuses `__proto__`, and must look at keys that are array indexes.
 */
const CACHED_KEY = /^(?!__proto__$|\d+$)[ -~]{0,31}$/;

/**
 * A {@link ByteReader} with the same results and errors. The bytes are MessagePack: `0xcb` precedes
 * a float64, a byte below `0x80` is that integer, and `0xa0 | length` precedes a short string.
 * `skip` throws if too few bytes are left, so `text` gets only ranges before `end`.
 */
export class FastReader extends ByteReader {
  readonly shapes: ShapeCache = SHAPES;

  override string(length: number): string {
    const start = this.skip(length);
    return length <= MAX_CACHED_VALUE ? this.cachedText(start, length) : this.text(start, length);
  }

  override text(start: number, length: number): string {
    if (utf8Slice === undefined || length < SLICED.least || length > SLICED.most) {
      return super.text(start, length);
    }
    const text = utf8Slice.call(this.bytes, start, start + length);
    return text.includes("\ufffd") ? super.text(start, length) : text; // perhaps half a character
  }

  /**
   * Reads the floats with which a long list begins, as in an embedding, and the small integers
   * among them. It stops at any other value or shortly before the end, and never fails.
   */
  override leadingItems(length: number): unknown[] {
    const { bytes, end } = this;
    let at = this.position;
    if (length < MIN_FLOATS || bytes[at] !== 0xcb) return [];
    const { view } = this;
    const floats: number[] = []; // V8 keeps the numbers unboxed in lists that are made here
    for (; floats.length < length && at + 8 < end; at++) {
      const head = bytes[at] as number; // in range
      if (head === 0xcb) {
        floats.push(view.getFloat64(at + 1));
        at += 8;
      } else if (head < 0x80) floats.push(head);
      else break;
    }
    this.position = at;
    return floats;
  }
}

/** The first keys of an object. Its branches are the known shapes that have one key more. */
class Shape {
  /** The last of the keys. */
  readonly key: string;
  /** How many bytes that key has when it is encoded. */
  readonly #size: number;
  /** Those bytes in words of four. The last word is apart, since it may end with padding. */
  readonly #words: number[] = [];
  readonly #lastWord: number;
  readonly #paddingBits: number;
  /** The newest branch. The runtimes walk a linked list faster than an array. */
  #branch: Shape | undefined = undefined;
  #sibling: Shape | undefined = undefined;

  constructor(key: string) {
    const codes = Array.from(key, (letter) => letter.charCodeAt(0));
    const bytes = Uint8Array.of(0xa0 | key.length, ...codes, 0, 0, 0);
    this.key = key;
    this.#size = 1 + key.length;
    let at = 0;
    for (; at + 4 < this.#size; at += 4) this.#words.push(wordAt(bytes, at));
    this.#lastWord = wordAt(bytes, at);
    this.#paddingBits = 8 * (at + 4 - this.#size);
  }

  /** Reads the next key and returns its branch. Without such a branch, it reads nothing. */
  readKey(reader: ByteReader): Shape | undefined {
    const { bytes, position, end } = reader;
    for (let branch = this.#branch; branch !== undefined; branch = branch.#sibling) {
      const words = branch.#words;
      const last = position + 4 * words.length;
      // A key at the very end is missed. The caller then reads it in the ordinary way.
      if (last + 4 > end) continue;
      // The shift drops the high bytes of the word, which come after the key.
      if ((wordAt(bytes, last) ^ branch.#lastWord) << branch.#paddingBits !== 0) continue;
      let same = 0;
      while (same < words.length && wordAt(bytes, position + 4 * same) === words[same]) same++;
      if (same < words.length) continue;
      reader.position = position + branch.#size;
      return branch;
    }
    return undefined;
  }

  /** The branch for a key, if there is one. */
  branchOf(key: string): Shape | undefined {
    let branch = this.#branch;
    while (branch !== undefined && branch.key !== key) branch = branch.#sibling;
    return branch;
  }

  /** Adds a branch for a key, and returns it. */
  addBranch(key: string): Shape {
    const branch = new Shape(key);
    branch.#sibling = this.#branch;
    this.#branch = branch;
    let oldest = branch;
    for (let count = 1; count < MAX_BRANCHES; count++) oldest = oldest.#sibling ?? oldest;
    oldest.#sibling = undefined;
    return branch;
  }
}

/**
 * The _shapes_ that a decoder has met: the sequences of keys that objects have. Rows, chat messages
 * and search hits repeat a few shapes, whose keys are then only compared, four bytes at a time.
 *
 * A shape is a guess that is checked against the bytes of every key. So values are the same
 * whatever the cache holds, also if a peer has filled it, or another decoder changes it meanwhile.
 *
 * The encoder has no such cache, which gained little. On Bun it would also keep a long text alive
 * from which a key was sliced, such as a CSV file.
 */
export class ShapeCache {
  /** At each index, the shape without keys from which the objects of that many keys begin. */
  readonly #roots: (Shape | undefined)[] = new Array(MAX_KEYS + 1).fill(undefined);
  #made = 0;
  #misses = 0;

  /** Where an object of this many keys begins; `undefined` if no such object is known. */
  rootFor(count: number): Shape | undefined {
    return count <= MAX_KEYS ? this.#roots[count] : undefined;
  }

  /** Counts an object whose shape was not known, and says whether to learn it. */
  isTimeToLearn(): boolean {
    this.#misses = (this.#misses + 1) % MISSES_PER_LESSON;
    return this.#misses === 0;
  }

  /** Adds the shape of an object, up to the first key that cannot be cached. */
  learn(keys: readonly string[]): void {
    if (keys.length > MAX_KEYS) return;
    if (this.#made >= MAX_SHAPES) {
      this.#roots.fill(undefined);
      this.#made = 0;
    }
    let shape = this.#roots[keys.length] ?? new Shape("");
    this.#roots[keys.length] = shape;
    for (const key of keys) {
      if (!CACHED_KEY.test(key)) return;
      const known: Shape | undefined = shape.branchOf(key);
      if (known === undefined) this.#made++;
      shape = known ?? shape.addBranch(key);
    }
  }
}

/** One for the thread, since each link has a decoder of its own, and some live for one value. */
export const SHAPES: ShapeCache = new ShapeCache();

/** Four bytes, which must be in range, as one little-endian integer. */
function wordAt(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) | (bytes[at + 1] as number) << 8 |
    (bytes[at + 2] as number) << 16 | (bytes[at + 3] as number) << 24;
}
