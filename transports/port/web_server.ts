/**
 * Serves HTTP and WebSocket with `node:http`, on sockets that the listener of a node has accepted.
 *
 * @module
 */

import { createServer } from "node:http";
import type { Duplex } from "node:stream";
import { WEBSOCKET_PATH } from "../../lib/node_url.ts";
import type { ListenOptions } from "../../lib/transport.ts";
import type { HttpSocket } from "./http_sockets.ts";
import { answerWith, notFound } from "./http.ts";
import { acceptUpgrades } from "./websocket_server.ts";

/** An HTTP server without a port of its own. */
export interface WebServer {
  /** Serves a socket. */
  take(socket: Duplex): void;
  /** Closes its connections. */
  close(): void;
}

/**
 * Makes the server.
 *
 * @param known Returns what the listener knows about the socket of a request.
 */
export function serveWeb(
  given: ListenOptions,
  known: (socket: object) => HttpSocket | undefined,
): WebServer {
  const options = { ...given, http: (request: Request) => answer(request, given) };
  const http = createServer(answerWith(options.handshakeTimeoutMs, options.http));
  http.on("request", ({ socket }) => known(socket)?.onIdentified());
  http.on("upgrade", (_, socket) => known(socket)?.onIdentified());
  const closeUpgraded = acceptUpgrades(http, options, known);
  return {
    take: (socket) => void http.emit("connection", socket),
    close: () => {
      closeUpgraded();
      http.closeAllConnections();
    },
  };
}

/** A plain request for the path of nodes has lost its headers in a proxy; the status says so. */
function answer(
  request: Request,
  { http = notFound }: ListenOptions,
): Response | Promise<Response> {
  if (new URL(request.url).pathname !== WEBSOCKET_PATH) return http(request);
  const error = 'expected a WebSocket: a proxy has to pass on "Upgrade" and "Connection"';
  return Response.json({ error }, { status: 426, headers: { upgrade: "websocket" } });
}
