/**
 * The codec of messages, which encodes values as bytes and decodes them: MessagePack with extension
 * types.
 *
 * It keeps what structured clone keeps: `undefined`, `-0`, `NaN`, bigints, dates, regular
 * expressions, maps, sets, buffers and typed arrays, errors with their cause, cycles and shared
 * references. There are three differences:
 *
 * - Holes of sparse arrays become `undefined`.
 * - An instance of a class that `valueClass` has not declared becomes a plain object if the class
 *   has only fields. Otherwise it is refused.
 * - Lone surrogates in strings become U+FFFD.
 *
 * References to actors, proxies and streams go through {@link CodecHooks}.
 *
 * The codec is written by hand for two reasons. It keeps shared references, which @msgpack/msgpack
 * does not. And it handles every message: it decodes small values two to three times as fast as
 * that library, and encodes about as fast (`bench/codec_bench.ts`).
 *
 * Connections between nodes and threads use it, and so do clients and the services that store
 * values.
 *
 * The decoder here adds `shapes.ts` and `fast_reader.ts`. They change no result, and save time on
 * the large values that agents send. The client for browsers must stay small, so it imports
 * `decoder.ts` directly.
 *
 * @module
 */

import type { CodecLimits } from "../../base/codec_limits.ts";
import { DEFAULT_LIMITS, type Limits } from "../../base/limits.ts";
import { ByteWriter } from "./byte_writer.ts";
import { WITHOUT_CLASSES } from "./class_rules.ts";
import type { CodecHooks } from "./codec_hooks.ts";
import { Decoder as PortableDecoder } from "./decoder.ts";
import { Encoder } from "./encoder.ts";
import { FastReader } from "./fast_reader.ts";
import { ShapeCache } from "./shapes.ts";
import { setMessageCodec } from "./typed_message.ts";

export { Encoder } from "./encoder.ts";
export { Message, type MessageContent, type MessageStream } from "./typed_message.ts";
export type { CodecHooks, Detached, RefRecord } from "./codec_hooks.ts";

/** One for the thread, since each link has a decoder of its own, and some live for one value. */
const SHAPES = new ShapeCache();

/** The decoder of `decoder.ts`, with the parts that the client for browsers leaves out. */
export class Decoder extends PortableDecoder {
  constructor(limits: CodecLimits, hooks?: CodecHooks) {
    super(limits, hooks, SHAPES, new FastReader());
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
  new Encoder(limits, hooks).encode(value, writer);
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
