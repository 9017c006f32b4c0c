/** The HTTP routes of a chat, as the SDK's `DefaultChatTransport` calls them. */

import { UI_MESSAGE_STREAM_HEADERS, type UIMessage } from "ai";
import { isPulsingError } from "../../errors.ts";
import {
  badRequest,
  HttpError,
  notFound,
  notHandled,
  toHttpError,
  wrongMethod,
} from "../../http/http_error.ts";
import { readPlainJson } from "../../http/request_body.ts";
import { checkOption, integer } from "../../options.ts";
import type { ServiceHost } from "../../system/services/service_host.ts";
import type { Timer } from "../../world/clock.ts";
import type { ChatParts } from "./conversation.ts";
import { toJson } from "../history/json.ts";
import { isSameData } from "../plain_data.ts";
import { asOneWait, retryInterrupted, systemOf } from "./node_calls.ts";
import { ClientStream, FINISH_FOR_GOOD } from "./client_stream.ts";
import {
  CHAT_ID,
  field,
  MESSAGE_ID,
  type PostedMessage,
  readPosted,
  readQuestion,
  RECORD,
  TITLE,
  USER,
} from "./posted_message.ts";
import { UserChat } from "./user_chat.ts";

/** The time for a request's body. It is long enough for photos on a slow connection. */
const BODY_TIMEOUT_MS = 120_000;
/** A silent stream gets a comment this often. `Bun.serve` closes it after 10 silent seconds. */
const KEEP_ALIVE_MS = 5_000;

/**
 * Two users have the same URLs, so no cache may keep a response. Compression would hold back text.
 */
const HEADERS = { "cache-control": "no-store, no-transform", "x-content-type-options": "nosniff" };
const STREAM_HEADERS = { ...UI_MESSAGE_STREAM_HEADERS, ...HEADERS };

const SEND_LESS = "use smaller files, and send only the last message with " +
  "new DefaultChatTransport({ prepareSendMessagesRequest: " +
  "({ id, messages, trigger, messageId, body }) => " +
  "({ body: { ...body, id, trigger, messageId, messages: messages.slice(-1) } }) })";

/** What the routes of one chat agent need. */
export interface Site {
  readonly parts: ChatParts;
  readonly services: ServiceHost;
  readonly path: string;
  readonly maxBodyBytes: number;
}

/** One request of a user who has signed in. */
interface Visit extends Site {
  readonly request: Request;
  readonly user: string;
}

type Handlers = Readonly<Record<string, () => Promise<Response>>>;

/** Answers a request. */
export async function serve(request: Request, user: unknown, site: Site): Promise<Response> {
  if (user && typeof user !== "string") checkOption("fetch", "user", user, USER);
  try {
    if (!user) throw new HttpError(401, "unauthenticated", "Cannot use the chat: sign in first");
    const handlers = handlersOf({ ...site, request, user: field("the user", user, USER) });
    const [, handler] = Object.entries(handlers).find(([name]) => name === request.method) ?? [];
    if (handler === undefined) throw wrongMethod(request.method, Object.keys(handlers));
    return await handler();
  } catch (error) {
    const failure = httpErrorOf(error);
    if (failure.status >= 500) {
      site.services.logger.error("a request of a chat has failed", { error });
    }
    return refusal(failure);
  }
}

/**
 * Makes the response for an error. It is plain text, which `useChat` uses as its error's message.
 */
export function refusal({ status, message, headers }: HttpError): Response {
  const type = { "content-type": "text/plain; charset=utf-8" };
  return new Response(message, { status, headers: { ...HEADERS, ...type, ...headers } });
}

function handlersOf(visit: Visit): Handlers {
  const { pathname, searchParams: query } = new URL(visit.request.url);
  const base = visit.path.replace(/\/$/, "");
  const match = /^(?:\/([^/]+)(\/stream)?)?\/?$/.exec(pathname.slice(base.length));
  if (!pathname.startsWith(base) || match === null) {
    throw notFound(pathname, `it is no route of a chat whose "path" is "${visit.path}"`);
  }
  const [, encodedId, stream] = match;
  if (encodedId === undefined) return { GET: () => list(visit, query), POST: () => post(visit) };
  const chat = chatOf(visit, field("the id of a chat", decoded(encodedId), CHAT_ID));
  if (stream) return { GET: () => resume(chat), DELETE: () => chat.stop().then(noContent) };
  return {
    GET: () => chat.messages(beforeOf(query)).then(json),
    DELETE: () => chat.delete().then(noContent),
    PATCH: () => rename(chat, visit),
  };
}

async function list({ parts, services, user }: Visit, query: URLSearchParams): Promise<Response> {
  const given = query.get("limit");
  const limit = given === null ? undefined : field('"limit"', Number(given), integer(1));
  const chats = parts.lists.at(user, systemOf(services));
  return json(await retryInterrupted(services, () => chats.list(beforeOf(query), limit)));
}

/** Handles a new question, or the replies that continue an answer. Streams that answer. */
async function post(visit: Visit): Promise<Response> {
  const posted = readPosted(await bodyOf(visit));
  const chat = chatOf(visit, posted.chatId);
  if (posted.kind === "outdated") {
    return new Response(`data: ${toJson(FINISH_FOR_GOOD)}\n\ndata: [DONE]\n\n`, {
      headers: STREAM_HEADERS,
    });
  }
  if (posted.kind === "question") {
    const { body, isRegenerated } = posted;
    const message = await questionOf(posted.message, chat);
    const accepted = await chat.ask({ message, body, isRegenerated });
    return events(new ClientStream(chat, accepted), chat.services);
  }
  if (await chat.find(posted.answerId) === undefined) {
    throw badRequest('the chat has no such answer, and a new message must have the role "user"');
  }
  const stream = new ClientStream(chat, { answerId: posted.answerId });
  await stream.continueWith(posted);
  return events(stream, chat.services);
}

/** Checks a question. A client may post a stored one again, even if only the app could add it. */
async function questionOf(posted: PostedMessage, chat: UserChat): Promise<UIMessage> {
  try {
    return await readQuestion(posted, chat);
  } catch (error) {
    const stored = await chat.question(posted.id);
    if (stored && isSameData(JSON.parse(toJson(stored.parts)), posted.parts)) return stored;
    throw error;
  }
}

async function rename(chat: UserChat, visit: Visit): Promise<Response> {
  const { title } = field("the body", await bodyOf(visit), RECORD);
  if (await chat.rename(field('"title"', title, TITLE))) return noContent();
  throw notFound(chat.key[1], "the chat has no message yet");
}

async function resume(chat: UserChat): Promise<Response> {
  const answerId = await chat.answerToResume();
  if (answerId === undefined) return noContent();
  return events(new ClientStream(chat, { answerId }), chat.services);
}

async function bodyOf({ request, maxBodyBytes, services }: Visit): Promise<unknown> {
  // A form of another site cannot send this type, so it cannot use the user's cookies.
  if (!/^application\/json\s*(;|$)/i.test(request.headers.get("content-type") ?? "")) {
    const message = 'Cannot accept the request: its content-type must be "application/json"';
    throw new HttpError(415, "invalid-message", message);
  }
  if (request.bodyUsed) {
    throw new TypeError(
      "Cannot read the body: a middleware has read it, pass a clone of the request, " +
        'in Hono "await cloneRawRequest(c.req)" from "hono/request"',
    );
  }
  try {
    const limits = { maxBodyBytes, bodyTimeoutMs: BODY_TIMEOUT_MS };
    return await readPlainJson(request, limits, services.clock);
  } catch (error) {
    if (!(error instanceof HttpError) || error.status !== 413) throw error;
    throw new HttpError(413, "limit-exceeded", `${error.message}; ${SEND_LESS}`);
  }
}

function chatOf({ user, parts, services }: Visit, chatId: string): UserChat {
  return new UserChat([user, chatId], { parts, services: () => services });
}

function beforeOf(query: URLSearchParams): string | undefined {
  return query.has("before") ? field('"before"', query.get("before"), MESSAGE_ID) : undefined;
}

function decoded(segment: string): string {
  try {
    return decodeURIComponent(segment);
  } catch {
    throw badRequest("the id of the chat is not percent-encoded UTF-8");
  }
}

function httpErrorOf(error: unknown): HttpError {
  if (!isPulsingError(error)) return toHttpError(error);
  const { kind, message, retryable } = error;
  if (retryable || kind === "shutdown") return notHandled(error);
  if (kind === "invalid-message") return new HttpError(400, kind, message);
  if (kind === "mailbox-full") return new HttpError(429, kind, message);
  if (kind === "unsupported") {
    return new HttpError(501, kind, "Cannot do this yet: the server is being upgraded");
  }
  if (kind !== "limit-exceeded") return toHttpError(error);
  return new HttpError(413, kind, "Cannot store the message: it has too many bytes");
}

function json(value: unknown): Response {
  const headers = { ...HEADERS, "content-type": "application/json" };
  return new Response(toJson(value), { headers });
}

function noContent(): Response {
  return new Response(null, { status: 204, headers: HEADERS });
}

/** Sends a stream as server-sent events, with one write for each batch. */
function events(stream: ClientStream, services: ServiceHost): Response {
  const batches = stream.read();
  const encoder = new TextEncoder();
  let keepAlive: Timer | undefined;
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const write = (text: string) => controller.enqueue(encoder.encode(text));
      const commentLater = () => {
        keepAlive = services.clock.setTimer(() => {
          write(": keep-alive\n\n");
          commentLater();
        }, KEEP_ALIVE_MS);
      };
      commentLater();
      const next = asOneWait(services, () => batches.next());
      const { done, value: chunks } = await next.finally(() => keepAlive?.cancel());
      const lines = done ? ["[DONE]"] : chunks.map(toJson);
      write(lines.map((line) => `data: ${line}\n\n`).join("") || ":\n\n");
      if (done) controller.close();
    },
    cancel() {
      keepAlive?.cancel();
      stream.close();
    },
  }, { highWaterMark: 0 });
  return new Response(body, { headers: STREAM_HEADERS });
}
