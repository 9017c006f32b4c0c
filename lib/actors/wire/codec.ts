/**
 * The codec of messages, which encodes values as bytes and decodes them: MessagePack with extension
 * types.
 *
 * It keeps what structured clone keeps: `undefined`, `-0`, `NaN`, bigints, dates, regular
 * expressions, maps, sets, buffers and typed arrays, errors with their cause, cycles and shared
 * references. There are two differences:
 *
 * - Holes of sparse arrays become `undefined`.
 * - An instance of a class that `valueClass` has not declared becomes a plain object if the class
 *   has only public fields. Otherwise it is refused.
 *
 * References to actors, proxies and streams go through {@link CodecHooks}.
 *
 * The codec is written by hand for two reasons. It keeps shared references, which @msgpack/msgpack
 * does not. And it handles every message: it decodes small values two to three times as fast as
 * that library, and encodes about as fast (`bench/codec_bench.ts`).
 *
 * The work is in `encoder.ts` and `decoder.ts`. This file sets them up for a node. The client for
 * browsers must stay small, so it imports those two directly.
 *
 * The _tables_ of a link (`tables.ts`) shorten a large value whose keys and strings repeat. A
 * _shape_ is a list of keys that the decoder has seen before, and recognises by its bytes.
 */

import type { CodecLimits } from "../../base/codec_limits.ts";
import { DEFAULT_LIMITS, type Limits } from "../../base/limits.ts";
import { isTestedRuntime } from "../../base/platform/runtime.ts";
import { ByteWriter, setUtf8Writer } from "./byte_writer.ts";
import { WITHOUT_CLASSES } from "./class_rules.ts";
import type { CodecHooks } from "./codec_hooks.ts";
import { NodeDecoder } from "./decoder.ts";
import { NodeEncoder } from "./encoder.ts";
import { FastReader } from "./fast_reader.ts";
import type { TableReader } from "./tables.ts";
import { setMessageCodec } from "./typed_message.ts";

export { NodeEncoder as Encoder };
export { Message, type MessageContent, type MessageStream } from "./typed_message.ts";
export type { CodecHooks, Detached, RefRecord } from "./codec_hooks.ts";

interface BufferClass {
  readonly prototype: { utf8Write?(this: Uint8Array, text: string, start: number): number };
}

/** On Bun it takes half the time of `TextEncoder`, since it needs no view. It is not documented. */
const utf8Write = "Bun" in globalThis && isTestedRuntime()
  ? (globalThis as { readonly Buffer?: BufferClass }).Buffer?.prototype.utf8Write
  : undefined;

if (utf8Write) setUtf8Writer((bytes, text, start) => utf8Write.call(bytes, text, start));

/** The decoder on a node, with a reader of its own. */
export class Decoder extends NodeDecoder {
  constructor(limits: CodecLimits, hooks?: CodecHooks, tables?: TableReader) {
    super(new FastReader(), limits, hooks, tables);
  }
}

/**
 * Encodes a value without references, proxies and streams; its buffers are part of the result.
 *
 * @throws {PulsingRuntimeError} kind `"not-encodable"`.
 */
export function encodeValue(
  value: unknown,
  limits: Limits = DEFAULT_LIMITS,
  hooks: CodecHooks | undefined = undefined,
): Uint8Array {
  const writer = new ByteWriter();
  new NodeEncoder(limits, hooks).encode(value, writer);
  return writer.take();
}

/**
 * Decodes the result of {@link encodeValue}.
 *
 * @throws {PulsingRuntimeError} kind `"not-decodable"`.
 */
export function decodeValue(
  bytes: Uint8Array,
  limits: Limits = DEFAULT_LIMITS,
  hooks: CodecHooks | undefined = undefined,
): unknown {
  return new Decoder(limits, hooks).decode(bytes, 0, bytes.length);
}

/** The bytes of a `Message` may go to any program, and come from any. */
const MESSAGE_HOOKS: CodecHooks = { classes: WITHOUT_CLASSES };

setMessageCodec({
  encode: (value) => encodeValue(value, DEFAULT_LIMITS, MESSAGE_HOOKS),
  decode: (bytes) => decodeValue(bytes, DEFAULT_LIMITS, MESSAGE_HOOKS),
});
