/**
 * Encodes the values between a client and a gateway.
 *
 * They are the values of messages between nodes, with two exceptions. References to actors never
 * cross, and a stream can be inside of a value only in the arguments of a call.
 *
 * @module
 */

import { isStream, isWebStream } from "../../actors/actor/reply_stream.ts";
import { CODEC_LIMITS } from "../../base/codec_limits.ts";
import { PulsingRuntimeError } from "../../base/errors.ts";
import { addFields, withoutOrigin } from "../../base/own_fields.ts";
import { ByteWriter } from "../../actors/wire/byte_writer.ts";
import type { CodecHooks, ErrorRules } from "../../actors/wire/codec_hooks.ts";
import { Decoder } from "../../actors/wire/decoder.ts";
import { Encoder } from "../../actors/wire/encoder.ts";
import { FULL_ERRORS } from "../../actors/wire/full_errors.ts";
import { malformed } from "../../actors/wire/malformed.ts";

/** Gives a stream in the arguments its id. */
export type DetachUpload = (stream: object) => number;

const sharedWriter = /* @__PURE__ */ new ByteWriter();
const sharedEncoder = /* @__PURE__ */ new Encoder(CODEC_LIMITS, /* @__PURE__ */ hooksOf());
const sharedDecoder = /* @__PURE__ */ new Decoder(
  CODEC_LIMITS,
  /* @__PURE__ */ hooksOf(undefined, { read: addFields }),
);
let answerEncoder: Encoder | undefined;
let depth = 0;

/**
 * Encodes a value. The result shares its memory with others: copy it to keep it for long.
 *
 * @throws {PulsingRuntimeError} Kind `"not-encodable"`.
 */
export function encode(value: unknown, detach?: DetachUpload): Uint8Array {
  const isShared = !detach && depth === 0;
  return write(value, isShared ? sharedEncoder : new Encoder(CODEC_LIMITS, hooksOf(detach)));
}

/** Like {@link encode}, for what an actor has returned. Its errors name no methods and no node. */
export function encodeAnswer(value: unknown): Uint8Array {
  if (answerEncoder === undefined || answerEncoder.isBusy) {
    answerEncoder = new Encoder(CODEC_LIMITS, hooksOf(undefined, { write: withoutOrigin }));
  }
  return write(value, answerEncoder);
}

/** Like {@link encodeAnswer}, for `exposeErrors`: errors keep all that another node would get. */
export function encodeExposedAnswer(value: unknown): Uint8Array {
  return write(value, new Encoder(CODEC_LIMITS, hooksOf(undefined, FULL_ERRORS)));
}

function write(value: unknown, encoder: Encoder): Uint8Array {
  const isNested = depth > 0; // a getter of the value makes a call
  depth++;
  const writer = isNested ? new ByteWriter() : sharedWriter;
  try {
    encoder.encode(value, writer);
    return writer.take();
  } finally {
    depth--;
    writer.trim();
  }
}

/**
 * Decodes a value that a gateway has sent; no bytes are `undefined`.
 *
 * @throws {PulsingRuntimeError} Kind `"not-decodable"`.
 */
export function decode(bytes: Uint8Array): unknown {
  return bytes.length === 0 ? undefined : sharedDecoder.decode(bytes, 0, bytes.length);
}

/** @throws {PulsingRuntimeError} Kind `"not-encodable"`: it is a stream, a reference or a proxy. */
export function checkPlain(value: object): void {
  const isActor = "$actor" in value || Symbol.for("@pulsing/core/proxied") in value;
  if (!isActor && !isStream(value)) return;
  const what = isActor ? "a reference to an actor" : "a stream inside of a value";
  throw new PulsingRuntimeError(`Cannot send ${what}: it cannot pass a gateway`, {
    kind: "not-encodable",
  });
}

function hooksOf(detach?: DetachUpload, errors?: ErrorRules): CodecHooks {
  return {
    hasValueForms: true,
    errors,
    detach(value) {
      const form = isWebStream(value) ? "web" : undefined;
      if (detach && (form || isStream(value))) return { kind: "stream", id: detach(value), form };
      checkPlain(value);
      return undefined;
    },
    attachRef: refuseAttachment,
    attachStream: refuseAttachment,
  };
}

function refuseAttachment(): never {
  throw malformed("it has a reference or a stream");
}
