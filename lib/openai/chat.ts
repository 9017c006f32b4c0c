/** Answers a request for a chat completion, as a stream or as a whole. */

import type { HttpError } from "../http/http_error.ts";
import { STREAM_HEADERS } from "../http/long_response_settings.ts";
import type { ServiceHost } from "../system/services/service_host.ts";
import { randomId } from "../world/random.ts";
import { errorBody } from "./api_error.ts";
import type { Attempt } from "./attempt.ts";
import { Chunks, event } from "./chunks.ts";
import { Completion, type CompletionHead, type Piece } from "./completion_pieces.ts";
import type { ChatRequest } from "./model.ts";
import type { RoutedRequest } from "./routed_request.ts";
import { WholeAnswer } from "./whole_answer.ts";

/** An answer whose first piece has arrived. */
export interface BegunChat {
  readonly routed: RoutedRequest;
  readonly request: ChatRequest;
  readonly head: CompletionHead;
  readonly completion: Completion;
  /** `undefined` if the answer is empty. */
  readonly first: Piece | undefined;
  /** Reads the next piece; `undefined` at the end of a complete answer. */
  next(): Promise<Piece | undefined>;
}

const HEADERS = { "content-type": "text/event-stream", ...STREAM_HEADERS };

const encoder = new TextEncoder();

/** Waits for the first piece. Until then no header is sent, so a failure gets a proper status. */
export function beginChat(
  routed: RoutedRequest,
  request: ChatRequest,
  { clock, random }: ServiceHost,
): Promise<BegunChat> {
  const created = Math.floor(clock.wallTime() / 1_000);
  const head = { id: `chatcmpl-${randomId(random)}`, created, model: request.model };
  const begin = async (attempt: Attempt) => {
    const completion = new Completion(() => randomId(random));
    const next = () => nextPiece(attempt, completion);
    return { routed, request, head, completion, next, first: await next() };
  };
  return routed.start({ method: "chat", args: [request], messages: request.messages, begin });
}

/** Reads the answer to its end, and returns it as one JSON object. */
export async function wholeResponse(chat: BegunChat, maxChars: number): Promise<Response> {
  try {
    const answer = new WholeAnswer(maxChars);
    for (let piece = chat.first; piece !== undefined; piece = await chat.next()) answer.add(piece);
    return Response.json(answer.body(chat.head, chat.completion));
  } finally {
    chat.routed.end();
  }
}

/**
 * Streams the answer at the pace of the client.
 *
 * @param report Returns what the client is told about an error.
 */
export function streamedResponse(chat: BegunChat, report: (error: unknown) => HttpError): Response {
  const events = eventsOf(chat, report);
  let isCancelled = false;
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await events.next();
      if (isCancelled) return;
      controller.enqueue(encoder.encode(value));
      if (done) controller.close();
    },
    cancel() {
      isCancelled = true;
      chat.routed.end();
    },
  }, { highWaterMark: 0 });
  return new Response(body, { headers: HEADERS });
}

/** Yields the events, and returns the last ones. */
async function* eventsOf(
  chat: BegunChat,
  report: (error: unknown) => HttpError,
): AsyncGenerator<string, string> {
  try {
    const chunks = new Chunks(chat.head, chat.request);
    yield chunks.opening();
    for (let piece = chat.first; piece; piece = await chat.next()) yield chunks.piece(piece);
    return chunks.closing(chat.completion);
  } catch (error) {
    return event(errorBody(report(error))); // clients take a stream that just ends for complete
  } finally {
    chat.routed.end();
  }
}

async function nextPiece(attempt: Attempt, completion: Completion): Promise<Piece | undefined> {
  for (let item = await attempt.next(); !item.done; item = await attempt.next()) {
    const piece = completion.add(item.value);
    if (piece === undefined) continue;
    attempt.noteProgress();
    return piece;
  }
  return undefined;
}
