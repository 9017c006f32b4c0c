/**
 * Reads the body of a request within limits for its size and its time.
 *
 * @module
 */

import type { Clock } from "../world/clock.ts";
import { badRequest, HttpError, overLimit } from "./http_error.ts";

/** The bounds of a request body. */
export interface BodyLimits {
  /**
   * Bytes of a request body. A larger one gets 413.
   *
   * @default 1_048_576 (1 MiB)
   */
  readonly maxBodyBytes: number;
  /**
   * Milliseconds in which a body must arrive. A slower one gets 408.
   *
   * @default 10_000
   */
  readonly bodyTimeoutMs: number;
}

/** The defaults of {@link BodyLimits}. */
export const BODY_LIMITS: BodyLimits = { maxBodyBytes: 1_048_576, bodyTimeoutMs: 10_000 };

const decoder = new TextDecoder("utf-8", { fatal: true });

/**
 * Reads a JSON body; an empty body is `undefined`.
 *
 * @throws {HttpError} 400, 408 or 413.
 */
export async function readJson(
  request: Request,
  limits: BodyLimits,
  clock: Clock,
): Promise<unknown> {
  const bytes = await readBytes(request, limits, clock);
  return bytes.length === 0 ? undefined : parseJson(bytes);
}

/** @throws {HttpError} 400: it is not JSON in UTF-8. */
export function parseJson(json: Uint8Array | string): unknown {
  try {
    return JSON.parse(typeof json === "string" ? json : decoder.decode(json));
  } catch {
    throw badRequest("it is not valid JSON");
  }
}

/**
 * Reads a whole body.
 *
 * @throws {HttpError} 400, 408 or 413.
 */
export async function readBytes(
  request: Request,
  limits: BodyLimits,
  clock: Clock,
): Promise<Uint8Array> {
  const { maxBodyBytes, bodyTimeoutMs } = limits;
  const { headers } = request;
  const length = Number(headers.get("content-length"));
  if (length > maxBodyBytes) throw overLimit(413, "maxBodyBytes", maxBodyBytes);
  // The server ends such a body at its length, and reads it faster without a stream.
  if (length > 0 && !headers.has("transfer-encoding") && !headers.has("content-encoding")) {
    const whole = await inTime(request.arrayBuffer(), bodyTimeoutMs, clock);
    if (whole.byteLength > maxBodyBytes) throw overLimit(413, "maxBodyBytes", maxBodyBytes);
    return new Uint8Array(whole);
  }
  const reader = request.body?.getReader();
  if (reader === undefined) return new Uint8Array();
  try {
    return await inTime(readAll(reader, maxBodyBytes), bodyTimeoutMs, clock);
  } catch (error) {
    reader.cancel().catch(() => {}); // the body may have failed by itself
    throw error;
  }
}

/**
 * Waits for a part of a body.
 *
 * @throws {HttpError} 408: it is late. 400: the body broke off.
 */
export function inTime<T>(reading: Promise<T>, timeoutMs: number, clock: Clock): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(() => reject(tooSlow(timeoutMs)), timeoutMs);
    reading.then((value) => {
      timer.cancel();
      resolve(value);
    }, (error) => {
      timer.cancel();
      reject(error instanceof HttpError ? error : badRequest("its body broke off"));
    });
  });
}

/** 408: the client has not sent its request in time. */
export function tooSlow(timeoutMs: number): HttpError {
  const message = `Cannot read the request: it did not arrive within ${timeoutMs} ms`;
  return new HttpError(408, "timeout", message);
}

async function readAll(
  reader: Pick<ReadableStreamDefaultReader<Uint8Array>, "read" | "cancel">,
  maxBytes: number,
): Promise<Uint8Array> {
  let bytes: Uint8Array = new Uint8Array();
  let length = 0;
  for (let next; !(next = await reader.read()).done; length += next.value.length) {
    const end = length + next.value.length;
    if (end > maxBytes) throw overLimit(413, "maxBodyBytes", maxBytes);
    if (end > bytes.length) {
      const larger = new Uint8Array(Math.max(end, 2 * length));
      larger.set(bytes);
      bytes = larger;
    }
    bytes.set(next.value, length);
  }
  return bytes.subarray(0, length);
}
