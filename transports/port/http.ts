/**
 * Answers requests of a `node:http` server with a handler that takes and returns web objects.
 *
 * @module
 */

import { type IncomingMessage, type ServerResponse, STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";

/** The largest request body in bytes; a larger one is refused with 413. */
const MAX_BODY_BYTES = 1_048_576;

type Handler = (request: Request) => Response | Promise<Response>;

/** The handler of a port that has none. */
export const notFound: Handler = () => new Response("not found", { status: 404 });

/**
 * Makes a `node:http` request listener that calls a handler, for one request per connection.
 *
 * @param bodyTimeoutMs How long the body of a request may take; then the connection is closed.
 */
export function answerWith(
  bodyTimeoutMs: number,
  handler: Handler = notFound,
): (request: IncomingMessage, response: ServerResponse) => void {
  return (incoming, outgoing) => {
    // Not every runtime closes a connection on which no second request comes.
    outgoing.setHeader("connection", "close");
    const timer = setTimeout(() => incoming.socket.destroy(), bodyTimeoutMs);
    incoming.once("end", () => clearTimeout(timer));
    incoming.once("close", () => clearTimeout(timer));
    answer(handler, incoming, outgoing).catch(() => {
      // The client is not told what has failed.
      if (!outgoing.headersSent) outgoing.writeHead(500);
      outgoing.end();
    });
  };
}

/**
 * Answers a request that offers to change the protocol, as if it did not: a server may ignore that.
 *
 * A body is not read.
 */
export async function answerWithoutUpgrade(
  incoming: IncomingMessage,
  socket: Duplex,
  handler: Handler = notFound,
): Promise<void> {
  const request = toRequest(incoming, new Uint8Array());
  const response = request === undefined
    ? new Response(null, { status: 400 })
    : await handler(request);
  const body = new Uint8Array(await response.arrayBuffer());
  const headers = new Headers(response.headers);
  headers.set("content-length", `${body.length}`);
  headers.set("connection", "close");
  const lines = [`HTTP/1.1 ${response.status} ${STATUS_CODES[response.status] ?? ""}`];
  headers.forEach((value, name) => lines.push(`${name}: ${value}`));
  socket.write(`${lines.join("\r\n")}\r\n\r\n`);
  socket.end(incoming.method === "HEAD" ? undefined : body, () => socket.destroy());
}

async function answer(
  handler: Handler,
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Promise<void> {
  const body = await readBody(incoming);
  if (body === undefined) {
    outgoing.writeHead(413);
    return void outgoing.end();
  }
  const request = toRequest(incoming, body);
  if (request === undefined) {
    outgoing.writeHead(400);
    return void outgoing.end();
  }
  const response = await handler(request);
  response.headers.forEach((value, name) => outgoing.appendHeader(name, value));
  outgoing.writeHead(response.status);
  outgoing.end(
    incoming.method === "HEAD" ? undefined : new Uint8Array(await response.arrayBuffer()),
  );
}

async function readBody(incoming: IncomingMessage): Promise<Uint8Array | undefined> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of incoming as AsyncIterable<Uint8Array>) {
    length += chunk.length;
    if (length > MAX_BODY_BYTES) return undefined;
    chunks.push(chunk);
  }
  const body = new Uint8Array(length);
  let offset = 0;
  for (const chunk of chunks) {
    body.set(chunk, offset);
    offset += chunk.length;
  }
  return body;
}

function toRequest(incoming: IncomingMessage, body: Uint8Array): Request | undefined {
  const headers = new Headers();
  for (const [name, value] of Object.entries(incoming.headers)) {
    if (value !== undefined) headers.set(name, Array.isArray(value) ? value.join(", ") : value);
  }
  const method = incoming.method ?? "GET";
  const url = URL.parse(incoming.url ?? "/", `http://${incoming.headers.host ?? "localhost"}`);
  if (url === null) return undefined;
  const hasBody = method !== "GET" && method !== "HEAD" && body.length > 0;
  return new Request(url.href, { method, headers, ...(hasBody && { body: body.slice() }) });
}
