/**
 * Answers a request with the `chat` of a model, as a stream or as a whole.
 *
 * @module
 */

import type { HttpError } from "../http/http_error.ts";
import { endsWithin } from "../world/clock.ts";
import { randomId } from "../world/random.ts";
import type { Attempt } from "./attempt.ts";
import { Completion, type Piece } from "./completion_pieces.ts";
import { EventStream } from "./event_stream.ts";
import type { ChatRequest } from "./model.ts";
import type { ServedRequest } from "./served_request.ts";

/** How an API presents an answer that is not streamed. */
export interface WholeFormat {
  add(piece: Piece): void;
  /** The body of the response. */
  body(completion: Completion): object;
}

/** How an API presents a streamed answer. Each method returns server-sent events. */
export interface StreamFormat {
  opening(): string;
  piece(piece: Piece): string;
  /** The end of a complete answer. */
  closing(completion: Completion): string;
  /** The end of a failed answer. Clients take a stream that just ends for complete. */
  failure(error: HttpError): string;
}

/** An answer whose first piece has arrived. */
interface BegunChat {
  readonly attempt: Attempt;
  readonly completion: Completion;
  /** `undefined` if the answer is empty. */
  readonly first: Piece | undefined;
}

/** Reads the answer to its end, and returns it as one JSON object. */
export async function wholeResponse(
  served: ServedRequest,
  request: ChatRequest,
  format: WholeFormat,
): Promise<Response> {
  const { attempt, completion, first } = await beginChat(served, request);
  if (first !== undefined) {
    format.add(first);
    await readPieces(attempt, completion, (piece) => {
      format.add(piece);
      return true;
    });
  }
  const last = completion.end();
  if (last !== undefined) format.add(last);
  const response = Response.json(format.body(completion));
  served.end("complete");
  return response;
}

/**
 * Streams the answer at the pace of the client.
 *
 * The headers wait for the first piece, so that a failure gets a proper status. After
 * `keepAliveAfterMs` they leave without it, since proxies end a request that stays silent.
 */
export async function streamedResponse(
  served: ServedRequest,
  request: ChatRequest,
  format: StreamFormat,
): Promise<Response> {
  const beginning = beginChat(served, request);
  const settled = beginning.catch(() => {}); // both paths below await `beginning` itself
  const isQuick = await endsWithin(served.host.clock, settled, served.limits.keepAliveAfterMs);
  if (isQuick) await beginning;
  const stream = new EventStream(() => served.end("cancelled"));
  if (!isQuick) stream.keepAlive();
  keepAlive(stream, served);
  void pump(served, beginning, format, stream);
  return stream.response;
}

function beginChat(served: ServedRequest, request: ChatRequest): Promise<BegunChat> {
  const newId = () => randomId(served.host.random);
  const begin = async (attempt: Attempt) => {
    const completion = new Completion(newId, served.limits.maxAnswerChars);
    served.counts = completion;
    try {
      let first: Piece | undefined;
      await readPieces(attempt, completion, (piece) => {
        first = piece;
        return false;
      });
      return { attempt, completion, first };
    } catch (error) {
      served.counts = undefined; // the client got nothing from this instance
      throw error;
    }
  };
  const { messages } = request;
  return served.routed.start({ method: "chat", args: [request], messages, begin });
}

/** Writes all events, and ends the request. Never rejects. */
async function pump(
  served: ServedRequest,
  beginning: Promise<BegunChat>,
  format: StreamFormat,
  stream: EventStream,
): Promise<void> {
  let opening = format.opening();
  try {
    const { attempt, completion, first } = await beginning;
    if (first !== undefined) {
      const hasRoom = stream.write(opening + format.piece(first));
      opening = "";
      if (!hasRoom) await stream.wanted();
      const write = (piece: Piece) => stream.write(format.piece(piece));
      while (!await readPieces(attempt, completion, write)) await stream.wanted();
    }
    const last = completion.end();
    stream.close(opening + (last ? format.piece(last) : "") + format.closing(completion));
    served.end("complete");
  } catch (error) {
    stream.close(opening + format.failure(served.fail(error)));
  }
}

function keepAlive(stream: EventStream, { host, limits, routed }: ServedRequest): void {
  if (routed.ended.aborted) return;
  const onTime = () => {
    stream.keepAlive();
    timer = host.clock.setTimer(onTime, limits.keepAliveAfterMs);
  };
  let timer = host.clock.setTimer(onTime, limits.keepAliveAfterMs);
  routed.ended.addEventListener("abort", () => timer.cancel());
}

/** Passes pieces to `take` until it returns `false`. Resolves with whether the answer is complete. */
function readPieces(
  attempt: Attempt,
  completion: Completion,
  take: (piece: Piece) => boolean,
): Promise<boolean> {
  return attempt.read((item) => {
    const piece = completion.add(item);
    if (piece === undefined) return true;
    attempt.noteProgress();
    return take(piece);
  });
}
