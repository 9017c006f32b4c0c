/**
 * Reads the whole body of a request to one of this package's HTTP apps, as bytes or as JSON, within
 * limits for its size and its time.
 *
 * @module
 */

import { HonoRequest } from "hono/request";
import { asError } from "../base/errors.ts";
import type { Clock } from "../base/platform/clock.ts";
import { decodeText } from "../base/platform/text_decoding.ts";
import type { BodyBudget, BodyShare } from "./body_budget.ts";
import { brokenOff, openBody } from "./body_stream.ts";
import { badRequest, HttpError, overLimit } from "./http_error.ts";

/** The bounds of a request body. */
export interface BodyLimits {
  /**
   * Bytes of a request body, before and after it is decompressed. A larger one gets 413.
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

/** A body up to this length may take its part of a budget before it has arrived. */
const SMALL_BODY_BYTES = 65_536;

/**
 * Reads a JSON body; an empty body is `undefined`.
 *
 * @throws {HttpError} 400, 408, 413 or 415. 429: the budget is used up.
 */
export async function readJson(
  request: HonoRequest,
  limits: BodyLimits,
  clock: Clock,
  budget?: BodyBudget,
): Promise<unknown> {
  using share = budget?.open();
  const bytes = await readBytes(request, limits, clock, share);
  const text = readText(() => decodeText(bytes));
  return text === "" ? undefined : parseJson(text);
}

/** Does what {@link readJson} does, for a request that has not come through Hono. */
export function readPlainJson(
  request: Request,
  limits: BodyLimits,
  clock: Clock,
): Promise<unknown> {
  return readJson(new HonoRequest(request), limits, clock);
}

/** @throws {HttpError} 400, with the line: the bytes that `decode` reads are not valid text. */
export function readText<T>(decode: () => T): T {
  try {
    return decode();
  } catch (error) {
    throw badRequest(asError(error).message);
  }
}

/** @throws {HttpError} 400: it is not JSON. */
export function parseJson(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    throw badRequest("it is not valid JSON");
  }
}

/**
 * Reads a whole body.
 *
 * @throws {HttpError} 400, 408, 413 or 415. 429: the budget of `share` is used up.
 */
export async function readBytes(
  request: HonoRequest,
  limits: BodyLimits,
  clock: Clock,
  share?: BodyShare,
): Promise<Uint8Array> {
  const { maxBodyBytes, bodyTimeoutMs } = limits;
  const { headers, bodyUsed } = request.raw;
  const length = Number(headers.get("content-length"));
  const isPlain = !bodyUsed && !headers.has("transfer-encoding") &&
    !headers.has("content-encoding");
  // The server ends such a body at its length, and reads it faster without a stream.
  if (isPlain && length > 0 && length <= maxBodyBytes && (!share || length <= SMALL_BODY_BYTES)) {
    share?.take(length);
    const whole = await inTime(request.raw.arrayBuffer().catch(brokenOff), bodyTimeoutMs, clock);
    if (whole.byteLength > maxBodyBytes) throw overLimit(413, "maxBodyBytes", maxBodyBytes);
    return new Uint8Array(whole);
  }
  const bounds = { name: "maxBodyBytes", maxBytes: maxBodyBytes, clock };
  const { chunks, cancel } = openBody(request, bounds);
  try {
    return await inTime(readAll(chunks, share), bodyTimeoutMs, clock);
  } catch (error) {
    void cancel();
    throw error;
  }
}

/**
 * Waits for a part of a body.
 *
 * @throws {HttpError} 408: it is late.
 */
export function inTime<T>(reading: Promise<T>, timeoutMs: number, clock: Clock): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.setTimer(() => reject(tooSlow(timeoutMs)), timeoutMs);
    reading.then(resolve, reject).finally(() => timer.cancel());
  });
}

/** 408: the client has not sent its request in time. */
export function tooSlow(timeoutMs: number): HttpError {
  const message = `Cannot read the request: it did not arrive within ${timeoutMs} ms`;
  return new HttpError(408, "timeout", message);
}

async function readAll(chunks: AsyncIterable<Uint8Array>, share?: BodyShare): Promise<Uint8Array> {
  let bytes: Uint8Array = new Uint8Array();
  let length = 0;
  for await (const chunk of chunks) {
    share?.take(chunk.length);
    const end = length + chunk.length;
    if (end > bytes.length) {
      const larger = new Uint8Array(Math.max(end, 2 * length));
      larger.set(bytes);
      bytes = larger;
    }
    bytes.set(chunk, length);
    length = end;
  }
  return bytes.subarray(0, length);
}
