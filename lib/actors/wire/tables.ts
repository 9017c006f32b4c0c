/**
 * The codec's two _tables_, with which a link sends large values faster than plain MessagePack.
 * Each list of keys is sent once. Short strings are joined to _blocks_, since a native call for a
 * string costs more than its characters.
 *
 * ```text
 * body   = value [block* length:u32be]    the length of the blocks, if there are any
 * string = 0xc1 length                    below 128: the next characters of the blocks
 * object = 0xc1 0xff count key* value*    its list of keys gets the next number, from 0
 *        | 0xc1 128+number value*
 * ```
 *
 * The tables last for one value. Nothing that is stored has them.
 */

import { isFarIndex, malformed, uint32At } from "./byte_reader.ts";
import { type ByteWriter, writeLongString, writeString } from "./byte_writer.ts";
import { TABLE_HEAD } from "./codec_hooks.ts";
import { FastReader } from "./fast_reader.ts";

/** The byte after the head for the first list of keys. A lower one is the length of a string. */
const FIRST_LIST = 0x80;
/** The byte after the head for a list of keys that is new. */
const NEW_LIST = 0xff;

/** The most lists of keys in one value. */
const MAX_LISTS = NEW_LIST - FIRST_LIST;
/** An object with more keys is usually a dictionary, whose keys do not repeat. */
const MAX_KEYS = 64;
/** The longest key in a list. It bounds how many characters one byte of a message stands for. */
const MAX_KEY_LENGTH = 64;
/** A string that is kept holds its whole block in memory, at up to two bytes for a character. */
const MAX_BLOCK_LENGTH = 512;

/** The first keys of some lists. Its branches have one key more. */
interface Prefix {
  /** The last of its keys. */
  readonly key: string;
  /** The newest branch. The runtimes walk a linked list faster than an array. */
  branch: Prefix | undefined;
  readonly sibling: Prefix | undefined;
  /** The list of just these keys, if it was sent. */
  list: (KeyList & { readonly number: number }) | undefined;
}

/** A list of keys that was sent. */
interface KeyList {
  readonly keys: readonly string[];
  /** The bytes of the keys, which each further object saves. */
  readonly bytes: number;
}

const { hasOwnProperty } = Object.prototype;

/**
 * Writes strings and keys for one value after another. After a value that has used it, the encoder
 * calls `end` if it has succeeded, and `clear` in any case.
 */
export class TableWriter {
  /** The bytes of the keys that the current value has not repeated. */
  #savedBytes = 0;
  #root: Prefix = prefixOf("");
  #listCount = 0;
  #blocks: string[] = [];
  #block = "";

  /**
   * Writes a string. A long or empty one is plain MessagePack, and the others join a block. Lengths
   * count UTF-16 units. A block is written in WTF-8, so two halves of a surrogate pair that meet in
   * it come back as the same units.
   */
  string(writer: ByteWriter, text: string): void {
    const { length } = text;
    if (length >= FIRST_LIST) return writeLongString(writer, text);
    if (length === 0) return writeString(writer, text);
    writeHead(writer, length);
    if (this.#block.length + length <= MAX_BLOCK_LENGTH) this.#block += text;
    else {
      this.#blocks.push(this.#block);
      this.#block = text;
    }
  }

  /**
   * Begins an object, and returns the keys whose values must follow.
   *
   * @returns `undefined` if it has written nothing, and the object must be a plain map.
   */
  keys(writer: ByteWriter, value: object): readonly string[] | undefined {
    let prefix: Prefix | undefined = this.#root;
    // Unlike `Object.keys`, this allocates nothing, and the runtimes know the keys to be own ones.
    for (const key in value) {
      prefix = branchOf(prefix, key);
      if (prefix === undefined || !hasOwnProperty.call(value, key)) {
        return this.#newList(writer, value);
      }
    }
    const { list } = prefix;
    if (list === undefined) return this.#newList(writer, value);
    writeHead(writer, FIRST_LIST + list.number);
    this.#savedBytes += list.bytes;
    return list.keys;
  }

  /** Writes the blocks, after the value. Returns the bytes of the keys that were not repeated. */
  end(writer: ByteWriter): number {
    // A block is begun with its first string, so without a current one there are none.
    if (this.#block === "") return this.#savedBytes;
    const mark = writer.pending;
    // `pending` counts the written bytes. Unlike `position`, it holds when the writer's buffer
    // grows.
    for (const block of this.#blocks) writeLongString(writer, block);
    writeLongString(writer, this.#block);
    writer.reserve(4);
    writer.view.setUint32(writer.position, writer.pending - mark);
    writer.position += 4;
    return this.#savedBytes;
  }

  /** Empties the tables for the next value. */
  clear(): void {
    this.#savedBytes = 0;
    this.#root = prefixOf("");
    this.#listCount = 0;
    this.#blocks = [];
    this.#block = "";
  }

  #newList(writer: ByteWriter, value: object): readonly string[] | undefined {
    if (this.#listCount === MAX_LISTS) return undefined;
    const keys = Object.keys(value);
    if (!isListable(keys)) return undefined;
    writeHead(writer, NEW_LIST);
    writer.byte(keys.length);
    const mark = writer.pending;
    let prefix = this.#root;
    for (const key of keys) {
      writeString(writer, key);
      prefix = branchOf(prefix, key) ?? addBranch(prefix, key);
    }
    prefix.list = { keys, bytes: writer.pending - mark, number: this.#listCount++ };
    return keys;
  }
}

/**
 * Reads strings and keys for one value after another. The bytes may come from anywhere: a
 * `FastReader` throws when it is asked for bytes past its `end`.
 */
export class TableReader {
  /** The bytes of the keys that the current value has not repeated. */
  savedBytes = 0;
  /** Whether the keys that were read last have one for which {@link isFarIndex} holds. */
  hasFarIndex = false;
  readonly #maxBytes: number;
  /** The most bytes that the current value may save. */
  #room = 0;
  #lists: (KeyList & { readonly hasFarIndex: boolean })[] = [];
  /** Reads the blocks at the end of the body, from the first string on that is in one. */
  #blocks: FastReader | undefined = undefined;
  #block = "";
  /** The index of the next string in that block. */
  #next = 0;

  /** @param maxBytes The most that a message may have, as if it had repeated all its keys. */
  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Empties the tables for a body of this length, with these buffers beside it. */
  begin(length: number, buffers: readonly Uint8Array[]): void {
    this.savedBytes = 0;
    this.#room = this.#maxBytes - length;
    if (buffers.length > 0) { for (const buffer of buffers) this.#room -= buffer.length; }
    if (this.#lists.length > 0) this.#lists = [];
    if (this.#blocks === undefined) return;
    this.#blocks = undefined;
    this.#block = "";
    this.#next = 0;
  }

  /** Reads a string, or the keys of an object, after the head of a table. */
  read(reader: FastReader): string | readonly string[] {
    const code = reader.byte();
    if (code < FIRST_LIST) return this.#slice(reader, code);
    if (code === NEW_LIST) return this.#newList(reader);
    const list = this.#lists[code - FIRST_LIST];
    if (list === undefined) throw malformed("a list of keys is missing");
    this.savedBytes += list.bytes;
    if (this.savedBytes > this.#room) throw malformed('its keys exceed "maxMessageBytes"');
    this.hasFarIndex = list.hasFarIndex;
    return list.keys;
  }

  #slice(reader: FastReader, length: number): string {
    if (this.#next === this.#block.length) this.#readBlock(reader);
    const start = this.#next;
    this.#next = start + length;
    if (this.#next > this.#block.length) throw malformed("a string is longer than its block");
    return this.#block.slice(start, start + length);
  }

  #readBlock(reader: FastReader): void {
    this.#blocks ??= cutOffBlocks(reader);
    this.#block = readString(this.#blocks);
    this.#next = 0;
    if (this.#block.length > MAX_BLOCK_LENGTH) throw malformed("a block is too long");
  }

  #newList(reader: FastReader): readonly string[] {
    const count = reader.byte();
    const start = reader.position;
    const keys: string[] = [];
    while (keys.length < count) keys.push(reader.shortKey() ?? readString(reader));
    if (this.#lists.length === MAX_LISTS || !isListable(keys)) {
      throw malformed("a list of keys is not allowed");
    }
    this.hasFarIndex = keys.some((key) => isFarIndex(key, count));
    this.#lists.push({ keys, bytes: reader.position - start, hasFarIndex: this.hasFarIndex });
    return keys;
  }
}

/** Whether keys may form a list. */
function isListable(keys: readonly string[]): boolean {
  if (keys.length > MAX_KEYS) return false;
  return keys.every((key) => key.length <= MAX_KEY_LENGTH && key !== "__proto__");
}

function prefixOf(key: string, sibling?: Prefix): Prefix {
  return { key, branch: undefined, sibling, list: undefined };
}

function branchOf(prefix: Prefix, key: string): Prefix | undefined {
  let { branch } = prefix;
  while (branch !== undefined && branch.key !== key) branch = branch.sibling;
  return branch;
}

function addBranch(prefix: Prefix, key: string): Prefix {
  prefix.branch = prefixOf(key, prefix.branch);
  return prefix.branch;
}

function writeHead(writer: ByteWriter, code: number): void {
  writer.reserve(2);
  const { bytes, position } = writer;
  bytes[position] = TABLE_HEAD;
  bytes[position + 1] = code;
  writer.position = position + 2;
}

/** Makes a reader end where the blocks begin, and returns one for the blocks. */
function cutOffBlocks(reader: FastReader): FastReader {
  const { bytes, position } = reader;
  const end = reader.end - 4;
  const start = end < position ? -1 : end - uint32At(bytes, end);
  if (start < position) throw malformed("it is truncated");
  reader.end = start;
  const blocks = new FastReader();
  blocks.begin(bytes, start, end);
  return blocks;
}

/** Reads a string of less than 64 KiB, with its head. */
function readString(reader: FastReader): string {
  const head = reader.byte();
  if (head >= 0xa0 && head < 0xc0) return reader.string(head & 0x1f);
  if (head === 0xd9) return reader.string(reader.byte());
  if (head === 0xda) return reader.string(reader.uint16());
  throw malformed("a table has something other than a string");
}
