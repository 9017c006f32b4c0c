/**
 * The body of a request as a stream for an actor. It is read only as fast as the actor reads.
 *
 * @module
 */

import { toWebStream } from "../../actor/reply_stream.ts";
import { HttpError, overLimit } from "../../http/http_error.ts";
import { inTime, parseJson } from "../../http/request_body.ts";
import type { GatewayState } from "../calls/gateway_state.ts";
import { checkShape } from "../../http/shape_check.ts";

/**
 * Makes a stream of the bytes of a body, or of the values of its JSON lines.
 *
 * @param abort Aborts the call before the actor sees an error, which then is not the actor's failure.
 * @throws {HttpError} 413: the declared length is too large.
 */
export function uploadOf(
  request: Request,
  form: "bytes" | "lines",
  gatewayState: GatewayState,
  abort: (reason: unknown) => unknown,
): ReadableStream<unknown> {
  const { maxUploadBytes, maxBodyBytes } = gatewayState.settings.limits;
  if (Number(request.headers.get("content-length")) > maxUploadBytes) {
    throw overLimit(413, "maxUploadBytes", maxUploadBytes);
  }
  const reader = request.body?.getReader();
  const chunks = chunksOf(reader, gatewayState);
  const items: AsyncGenerator<unknown, undefined> = form === "bytes"
    ? chunks
    : valuesOf(chunks, maxBodyBytes);
  const cancel = async () => await reader?.cancel().catch(() => {}); // it may have failed by itself
  const fail = (error: unknown) => {
    void cancel();
    // Clients repeat a 408, but the method has begun.
    const isStalled = error instanceof HttpError && error.status === 408;
    throw abort(isStalled ? new HttpError(504, "timeout", error.message) : error);
  };
  return toWebStream({ pull: () => items.next().catch(fail), cancel });
}

async function* chunksOf(
  reader: Pick<ReadableStreamDefaultReader<Uint8Array>, "read" | "cancel"> | undefined,
  gatewayState: GatewayState,
): AsyncGenerator<Uint8Array, undefined> {
  const { maxUploadBytes, bodyTimeoutMs } = gatewayState.settings.limits;
  for (let length = 0; reader !== undefined;) {
    const { done, value } = await inTime(
      reader.read(),
      bodyTimeoutMs,
      gatewayState.resources.clock,
    );
    if (done) return;
    if ((length += value.length) > maxUploadBytes) {
      throw overLimit(413, "maxUploadBytes", maxUploadBytes);
    }
    yield value;
  }
}

async function* valuesOf(
  chunks: AsyncIterable<Uint8Array>,
  maxLength: number,
): AsyncGenerator<unknown, undefined> {
  const decoder = new TextDecoder();
  let line = "";
  for await (const chunk of chunks) {
    for (const [index, piece] of decoder.decode(chunk, { stream: true }).split("\n").entries()) {
      if (index > 0 && line.trim() !== "") yield checkShape(parseJson(line));
      line = index > 0 ? piece : line + piece;
      if (line.length > maxLength) throw overLimit(413, "maxBodyBytes", maxLength);
    }
  }
  if (line.trim() !== "") yield checkShape(parseJson(line));
}
