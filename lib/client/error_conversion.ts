/**
 * Makes the errors that the client library throws, from a gateway's report of a failure or from a
 * problem of its own. They have the classes and kinds that a node would throw.
 */

import {
  type ErrorKind,
  PulsingActorError,
  PulsingBusinessError,
  type PulsingError,
  PulsingRuntimeError,
  PulsingSystemError,
  PulsingTimeoutError,
  PulsingUnsupportedError,
} from "../base/errors.ts";
import { propertiesOf } from "../base/properties.ts";
import { markUndecided } from "../base/failed_calls.ts";
import type { Failure } from "./protocol/frames.ts";

/** Makes the error for what a gateway has reported about an operation that took `elapsedMs`. */
export function errorOf(failure: Failure, operation: string, elapsedMs = 0): PulsingError {
  const error = classify(failure, operation, elapsedMs);
  // The gateway's check of the call has failed without refusing the user.
  if (failure.isUndecided) markUndecided(error);
  if (failure.stack) error.stack = failure.stack;
  if (failure.fields) error.cause = Object.assign(new Error(failure.message), failure.fields);
  return Object.assign(error, { retryable: failure.retryable ?? error.retryable });
}

/** An error that the client has found itself, and that may be gone at the next attempt. */
export function retryableError(kind: ErrorKind, message: string, cause?: unknown): PulsingError {
  return new PulsingRuntimeError(message, { kind, retryable: true, cause });
}

/** The error for arguments, or an item of an upload, that the gateway would not accept. */
export function tooLarge(bytes: number, limit: number): PulsingError {
  return new PulsingRuntimeError(
    `Cannot send ${bytes} bytes at once: the gateway's "maxBodyBytes" is ${limit}, send smaller parts, in several calls or as a stream`,
    { kind: "limit-exceeded" },
  );
}

/** Removes the query of a URL from a text, since it may hold a token. The URL may be invalid. */
export function withoutQuery(url: string, text: string = url): string {
  return text.replaceAll(url.replace(/[^?]*/, ""), "");
}

function classify(failure: Failure, operation: string, elapsedMs: number): PulsingError {
  const { status, kind, message, code = "", details } = failure;
  // This holds only if the failure does not say it, as when the gateway has found it itself.
  const retryable = status === 429 || status === 503 ||
    ["node-lost", "call-interrupted", "actor-stopped", "reader-evicted"].includes(kind);
  if (kind === "business") return new PulsingBusinessError(code, message, details);
  if (kind === "timeout") return new PulsingTimeoutError(operation, elapsedMs);
  if (kind === "actor-error") return new PulsingActorError(message);
  if (kind === "system") return new PulsingSystemError(message, retryable);
  if (kind === "unsupported") {
    return new PulsingUnsupportedError(`${propertiesOf(details)["operation"] ?? operation}`);
  }
  return new PulsingRuntimeError(message, { kind, retryable, cause: details });
}
