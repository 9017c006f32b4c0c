/**
 * The bytes of an export: a line that names the format, and then frames.
 *
 * ```text
 * "pulsing entities 1\n"
 * 4 bytes   the length of the part, big-endian like all numbers here
 * 4 bytes   CRC-32 of that length and of the number of the frame, counted from 0 in 4 bytes
 * 4 bytes   CRC-32 of the part
 * the part  in the codec of the wire
 * ```
 *
 * The parts are `head (entity items* done?)* end`. An entity without `done` is ignored: its copy
 * was interrupted, and starts again later. A missing, repeated or damaged frame fails a checksum.
 *
 * @module
 */

import { PulsingRuntimeError } from "../../errors.ts";
import { untilAborted } from "../../system/services/waiting.ts";
import { checksumOf } from "../../world/checksum.ts";
import type { RecordCodec } from "../storage/record_codec.ts";
import type { Part } from "./transfer.ts";

const NAME = "pulsing entities ";
const FIRST_LINE = `${NAME}1\n`;
/** The length and the two checksums before each part. */
const HEAD_BYTES = 12;

/** What is done with the entities of an export, for the text of errors. */
type Verb = "import" | "read";

/** Makes the bytes of one export. */
export class ExportWriter {
  readonly #codec: RecordCodec;
  #frames = 0;

  constructor(codec: RecordCodec) {
    this.#codec = codec;
  }

  /** The bytes of the next parts. */
  write(parts: readonly Part[]): Uint8Array {
    const start = this.#frames === 0 ? [new TextEncoder().encode(FIRST_LINE)] : [];
    return joined(start.concat(parts.map((part) => this.#frame(part))));
  }

  #frame(part: Part): Uint8Array<ArrayBuffer> {
    const frame = this.#codec.encode(part, HEAD_BYTES) as Uint8Array<ArrayBuffer>; // a fresh copy
    const head = viewOf(frame);
    const body = frame.subarray(HEAD_BYTES);
    head.setUint32(0, body.length);
    head.setUint32(4, headChecksum(body.length, this.#frames));
    this.#frames++;
    head.setUint32(8, checksumOf([body]));
    return frame;
  }
}

/** Reads the parts of one export. */
export class ExportReader {
  /** How many bytes have been read. */
  position = 0;
  readonly #codec: RecordCodec;
  readonly #more: () => Promise<Uint8Array | undefined>;
  readonly #verb: Verb;
  #rest: Uint8Array = new Uint8Array();
  #frames = 0;

  /** @param more Returns the next bytes, or `undefined` at their end. */
  constructor(
    codec: RecordCodec,
    more: () => Promise<Uint8Array | undefined>,
    verb: Verb = "import",
  ) {
    this.#codec = codec;
    this.#more = more;
    this.#verb = verb;
  }

  /** @throws {PulsingRuntimeError} Kind `"storage-corrupt"`; `"not-decodable"` for another format. */
  async read(): Promise<Part> {
    if (this.position === 0) checkFirstLine(await this.#take(FIRST_LINE.length), this.#verb);
    const head = viewOf(await this.#takeAll(HEAD_BYTES));
    const length = head.getUint32(0);
    if (head.getUint32(4) !== headChecksum(length, this.#frames)) throw this.damaged();
    this.#frames++;
    const body = await this.#takeAll(length);
    if (head.getUint32(8) !== checksumOf([body])) throw this.damaged();
    const part = this.#codec.decode(body) as Part; // `ExportWriter` wrote it
    if (part.kind === "end") await this.#expectEnd();
    return part;
  }

  damaged(how = "damaged before"): PulsingRuntimeError {
    const stored = ", the complete entities before that place are stored";
    return new PulsingRuntimeError(
      `Cannot ${this.#verb} the entities: the export is ${how} byte ${this.position}` +
        (this.#verb === "import" ? stored : ""),
      { kind: "storage-corrupt" },
    );
  }

  /**
   * Checks that only zeros follow. `fs.writeFile` of Bun 1.4 appends some to a stream with large
   * chunks.
   */
  async #expectEnd(): Promise<void> {
    while (true) {
      const rest = await this.#take(1 + this.#rest.length);
      if (rest.length === 0) return;
      if (rest.some((byte) => byte !== 0)) throw this.damaged();
    }
  }

  async #takeAll(length: number): Promise<Uint8Array> {
    const bytes = await this.#take(length);
    if (bytes.length < length) throw this.damaged("cut off at");
    return bytes;
  }

  /** Reads `length` bytes, or fewer at the end of the input. */
  async #take(length: number): Promise<Uint8Array> {
    if (this.#rest.length < length) {
      const chunks = [this.#rest];
      for (let have = this.#rest.length; have < length;) {
        const chunk = await this.#more();
        if (chunk === undefined) break;
        chunks.push(chunk);
        have += chunk.length;
      }
      this.#rest = joined(chunks);
    }
    const bytes = this.#rest.subarray(0, length);
    this.#rest = this.#rest.subarray(length);
    this.position += bytes.length;
    return bytes;
  }
}

/** Yields the chunks of what `import` takes. Ending the generator cancels a stream. */
export async function* chunksOf(
  source: Uint8Array | AsyncIterable<unknown>,
): AsyncGenerator<unknown, void> {
  yield* source instanceof Uint8Array ? [source] : source;
}

/** Returns the next chunk of an export, or `undefined` at its end. */
export async function nextChunk(
  chunks: AsyncIterator<unknown>,
  signal: AbortSignal,
  verb: Verb,
): Promise<Uint8Array | undefined> {
  const { done, value } = await untilAborted(chunks.next(), signal);
  if (done) return undefined;
  if (value instanceof Uint8Array) return value;
  throw new TypeError(`Cannot ${verb} the entities: expected chunks of bytes`);
}

/**
 * Checks the name and version of the format. A line that is only cut off fails at the first frame.
 */
function checkFirstLine(bytes: Uint8Array, verb: Verb): void {
  const line = String.fromCharCode(...bytes);
  if (FIRST_LINE.startsWith(line)) return;
  const why = line.startsWith(NAME)
    ? "the export has a later format, update this package"
    : "the bytes contain no export, expected the output of export()";
  throw new PulsingRuntimeError(`Cannot ${verb} the entities: ${why}`, { kind: "not-decodable" });
}

function headChecksum(length: number, frame: number): number {
  const bytes = new Uint8Array(8);
  viewOf(bytes).setBigUint64(0, BigInt(length) << 32n | BigInt(frame >>> 0));
  return checksumOf([bytes]);
}

function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}

function joined(chunks: readonly Uint8Array[]): Uint8Array {
  const all = new Uint8Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let offset = 0;
  for (const chunk of chunks) {
    all.set(chunk, offset);
    offset += chunk.length;
  }
  return all;
}
