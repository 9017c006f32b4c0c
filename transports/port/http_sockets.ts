/**
 * Hands the HTTP connections on the port of a node to its HTTP server, which it loads for the first
 * one. They come from browsers, health checks, and nodes over WebSocket. Where there is no response
 * object, as for a WebSocket that is refused, a status is written directly to the socket.
 */

import type { Duplex } from "node:stream";
import { loadOutsideCalls } from "../../lib/base/platform/async_scope.ts";
import type { Trust } from "../../lib/base/contracts/tls_credentials.ts";
import type { ListenOptions } from "../../lib/base/contracts/transport.ts";
import type { WebServer } from "./web_server.ts";
import { asError } from "../../lib/base/errors.ts";

/** What the listener needs to know about a socket with HTTP. */
export interface HttpSocket {
  /** How far its certificate is trusted; `undefined` when the socket is not encrypted. */
  readonly trust: Trust | undefined;
  /** Called when the head of a request has arrived: the time limit for it ends. */
  onIdentified(): void;
  /**
   * Called when the socket is accepted for a node or for the user's HTTP application. It then no
   * longer counts toward the listener's limit of pending connections.
   */
  onAccepted(): void;
  /**
   * Takes the content of a WebSocket that begins with TLS. A node behind a proxy runs its own TLS
   * inside the WebSocket; see `sockets/tunnel.ts`.
   */
  onTunnel(tunnel: Duplex): void;
}

/**
 * Serves these connections; the HTTP server is loaded for the first one, since many nodes get none.
 */
export class HttpSockets {
  readonly #options: ListenOptions;
  /** What is known about each connection, by the socket object that its requests have. */
  readonly #known = new WeakMap<object, HttpSocket>();
  #server: WebServer | undefined = undefined;

  constructor(options: ListenOptions) {
    this.#options = options;
  }

  /** Serves a paused socket from now on. */
  take(socket: Duplex, known: HttpSocket): void {
    this.#known.set(socket, known);
    if (this.#server !== undefined) return serve(this.#server, socket);
    this.#load().then((server) => {
      if (!socket.destroyed) serve(server, socket);
    }, (thrown) => fail(socket, thrown, this.#options));
  }

  /**
   * Closes the connections whose request has arrived. The listener has closed the others before,
   * also those that wait here for the server to load.
   */
  async close(): Promise<void> {
    await this.#server?.close();
  }

  async #load(): Promise<WebServer> {
    const { serveWeb } = await loadOutsideCalls(() => import("./web_server.ts"));
    this.#server ??= serveWeb(this.#options, (socket) => this.#known.get(socket));
    return this.#server;
  }
}

function serve(server: WebServer, socket: Duplex): void {
  server.take(socket);
  socket.resume();
  // From here on the parser reads from the operating system directly. The stream would pass on what
  // it holds only in the next tick, and on Deno later bytes can reach the parser before that.
  socket.read(socket.readableLength);
}

/** Answers with a status and closes the socket. */
export function refuse(socket: Duplex, status: string): void {
  socket.end(`HTTP/1.1 ${status}\r\nconnection: close\r\n\r\n`, () => socket.destroy());
}

/** Answers with status 500, and reports the error to the node only. */
export function fail(socket: Duplex, thrown: unknown, { onUnserved }: ListenOptions): void {
  refuse(socket, "500 Internal Server Error");
  onUnserved?.(asError(thrown));
}
