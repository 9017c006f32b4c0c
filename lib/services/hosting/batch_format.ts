/**
 * The bytes of a batch of records: each encoded value with its length before it. In a queue, they
 * follow a header that identifies the batch.
 *
 * ```text
 * writer id (10 bytes)   put time (6 bytes)   -1 - serial (float64)
 * writer id (16 bytes)                        serial (float64)         only read
 * ```
 *
 * This is a stored format. The second header is what release 0.1.0 has stored before it had jobs.
 * The sign of the last field tells them apart.
 *
 * The values of queues and topics are encoded once, where they are written, and decoded only where
 * they are read. This is faster than wrapping each value in a `Message`
 * (`actors/wire/typed_message.ts`), which has its own encoder and 16 KiB of memory.
 */

import { PulsingRuntimeError } from "../../base/errors.ts";
import { DEFAULT_LIMITS } from "../../base/limits.ts";
import { ByteWriter } from "../../actors/wire/byte_writer.ts";
import { DECLARED_CLASSES } from "../../actors/wire/class_rules.ts";
import { Decoder, Encoder } from "../../actors/wire/codec.ts";

/** The length of a header. */
export const HEADER_BYTES = 24;

/** Where the put time begins in a header. */
const TIME_AT = 10;
/** Where the serial begins in a header. */
const SERIAL_AT = 16;

/** Shared by all calls, so that a single put allocates nothing here. */
const header: Uint8Array = new Uint8Array(HEADER_BYTES);
const fields: DataView = new DataView(header.buffer);

/** The size of the length before each value. */
const LENGTH_BYTES = 4;

/**
 * Precedes a value that has half of a surrogate pair. Releases up to 0.7.0 would read U+FFFD there,
 * and this byte makes them refuse the value. MessagePack never uses it.
 */
const HALVES_MARK = 0xc1;

/** Small, since a node has a writer for each of its topics, also for those that it only reads. */
const FIRST_SLAB_BYTES = 256;

const decoder: Decoder = new Decoder(DEFAULT_LIMITS, { classes: DECLARED_CLASSES });

/**
 * Encodes values one after the other. It leaves room before them for a head, which the caller fills
 * in after {@link RecordWriter.take}.
 */
export class RecordWriter {
  readonly #headBytes: number;
  readonly #writer = new ByteWriter(FIRST_SLAB_BYTES);
  readonly #encoder: Encoder;
  #isAdding = false;

  /** @param headBytes The size of the head. */
  constructor(headBytes: number) {
    this.#headBytes = headBytes;
    this.#encoder = new Encoder(DEFAULT_LIMITS, { classes: DECLARED_CLASSES });
  }

  /** The bytes so far, including the head. */
  get length(): number {
    return this.#writer.pending;
  }

  /**
   * Encodes a value and adds it.
   *
   * @throws {PulsingRuntimeError} Kind `"not-encodable"` or `"unsupported"`. Nothing was added.
   */
  add(value: unknown): void {
    if (this.#isAdding) throw addedByGetter();
    this.#isAdding = true;
    try {
      this.#add(value);
    } finally {
      this.#isAdding = false;
    }
  }

  #add(value: unknown): void {
    const writer = this.#writer;
    if (writer.pending === 0) this.#skip(this.#headBytes);
    // A mark counts from the first byte that is not taken, so it stays valid if the writer grows
    // into a new buffer. The result of `indexOf` is valid only until the next write.
    const mark = writer.pending;
    this.#skip(LENGTH_BYTES);
    writer.hasHalves = false;
    try {
      this.#encoder.encode(value, writer);
      if (writer.hasHalves) this.#insertMark(mark + LENGTH_BYTES);
    } catch (error) {
      writer.rewind(mark);
      throw error;
    }
    writer.view.setUint32(writer.indexOf(mark), writer.pending - mark - LENGTH_BYTES);
  }

  /** Removes the values that were added after {@link RecordWriter.length} had this value. */
  rewind(length: number): void {
    this.#writer.rewind(length);
  }

  /**
   * Removes the bytes and returns them. The caller owns them, and writes the head.
   *
   * @param length How many bytes to take: an earlier value of {@link RecordWriter.length}. The rest
   * stays without room for a head, so only a writer without a head may leave one.
   */
  take(length: number = this.length): Uint8Array {
    if (this.#isAdding) throw addedByGetter();
    return this.#writer.take(length);
  }

  #insertMark(mark: number): void {
    const writer = this.#writer;
    this.#skip(1);
    const start = writer.indexOf(mark);
    writer.bytes.copyWithin(start + 1, start, writer.position - 1);
    writer.bytes[start] = HALVES_MARK;
  }

  #skip(count: number): void {
    this.#writer.reserve(count);
    this.#writer.position += count;
  }
}

/**
 * Decodes the values of a {@link RecordWriter}.
 *
 * @param bytes The bytes that it returned.
 * @param start The size of the head.
 * @param skip How many values to skip without decoding them.
 * @param values Gets the decoded values. After an error it has those before the bad one.
 * @throws {PulsingRuntimeError} Kind `"not-decodable"`.
 */
export function readRecords(
  bytes: Uint8Array,
  start: number,
  skip: number,
  values: unknown[] = [],
): unknown[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  for (let at = start, index = 0; at < bytes.length; index++) {
    const end = at + LENGTH_BYTES <= bytes.length
      ? at + LENGTH_BYTES + view.getUint32(at)
      : Infinity;
    if (end > bytes.length) throw truncated();
    if (index >= skip) values.push(readRecord(bytes, at, end));
    at = end;
  }
  return values;
}

/** Decodes the one value between two positions, of which the first is that of its length. */
export function readRecord(bytes: Uint8Array, start: number, end: number): unknown {
  const from = start + LENGTH_BYTES;
  return decoder.decode(bytes, bytes[from] === HALVES_MARK ? from + 1 : from, end);
}

/**
 * Splits the bytes of a {@link RecordWriter} without a head into one part for each value.
 *
 * A value that cannot be decoded then does not affect the others.
 *
 * @throws {PulsingRuntimeError} Kind `"not-decodable"`: the bytes end within a value.
 */
export function splitRecords(bytes: Uint8Array): Uint8Array[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const parts: Uint8Array[] = [];
  for (let at = 0; at < bytes.length;) {
    const from = at;
    at += LENGTH_BYTES;
    at = at <= bytes.length ? at + view.getUint32(from) : Infinity;
    if (at > bytes.length) throw truncated();
    parts.push(bytes.subarray(from, at));
  }
  return parts;
}

/**
 * Writes the header of a batch.
 *
 * @param bytes The batch, which begins with {@link HEADER_BYTES} free bytes.
 * @param writerId The id of the writer: 16 random bytes, of which the first 10 are stored.
 * @param serial A different number for each batch of this writer, not below 0.
 * @param putAt Milliseconds since 1970. A batch that is sent again keeps its whole header.
 */
export function writeHeader(
  bytes: Uint8Array,
  writerId: Uint8Array,
  serial: number,
  putAt: number,
): void {
  header.set(writerId);
  fields.setUint16(TIME_AT, putAt / 2 ** 32);
  fields.setUint32(TIME_AT + 2, putAt % 2 ** 32);
  fields.setFloat64(SERIAL_AT, -1 - serial);
  bytes.set(header);
}

/** When a batch was put, in milliseconds since 1970, if its header says so. */
export function putTimeOf(bytes: Uint8Array): number | undefined {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  if (view.getFloat64(SERIAL_AT) >= 0) return undefined;
  return view.getUint16(TIME_AT) * 2 ** 32 + view.getUint32(TIME_AT + 2);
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
  return bytes.subarray(0, HEADER_BYTES).toHex();
}

/** The id of the writer as text, as far as the header has it. */
export function writerOf(bytes: Uint8Array): string {
  return bytes.subarray(0, TIME_AT).toHex();
}

function addedByGetter(): PulsingRuntimeError {
  return new PulsingRuntimeError(
    "Cannot encode record: it is added by a getter of another record that is being encoded",
    { kind: "not-encodable" },
  );
}

function truncated(): PulsingRuntimeError {
  return new PulsingRuntimeError("Cannot read records: the bytes end within one", {
    kind: "not-decodable",
  });
}
