/**
 * The port of a node, which serves nodes, HTTP and WebSocket.
 *
 * The first bytes of a connection tell what it is:
 *
 * ```text
 * 0xf0 "PUL" …  ──► a node: frames on the socket
 * 0x16 …        ──► node:tls ──► the same choice again, for the decrypted bytes
 * anything else ──► node:http ──► ListenOptions.http or ListenOptions.application
 *                        └─ upgrade on /pulsing ──► a node: frames in WebSocket messages, or TLS in
 *                                                   them if it comes through a proxy
 * ```
 *
 * The TCP and WebSocket transports listen with it, and so does `serveDashboard`. This file binds
 * the port, and limits the connections that have not been accepted for a node or the application
 * yet (`maxPending`). `incoming_sockets.ts` makes the choice above.
 */

import { createServer, type Server } from "node:net";
import { formatHostPort, parseHostPort } from "../../lib/base/address.ts";
import { asError, PulsingRuntimeError } from "../../lib/base/errors.ts";
import { BurstLimit } from "../../lib/base/platform/pending_connections.ts";
import { backgroundClock } from "../../lib/base/platform/clock.ts";
import type { Listener, ListenOptions } from "../../lib/base/contracts/transport.ts";
import { checkPermission, isOutOfFiles, reasonOf } from "../../lib/base/platform/runtime.ts";
import { HttpSockets } from "./http_sockets.ts";
import { IncomingSockets } from "./incoming_sockets.ts";
import { lookupAddresses } from "../sockets/lookup.ts";

interface PortOptions extends ListenOptions {
  /** Whether the process may exit while the port and its connections are open. */
  readonly isBackground?: boolean;
}

/** Listens for nodes and HTTP on one port; see {@link Transport.listen}. */
export async function listenOnSharedPort(options: PortOptions): Promise<Listener> {
  // At `capacity`, a new connection evicts an old one. Up to `burst` evicted ones get a moment more
  // to identify themselves, since they may be clients of the application.
  const pending = new BurstLimit({
    clock: backgroundClock,
    capacity: options.maxPending ?? Infinity,
    burst: options.application?.maxConnections ?? 0,
    onFull: () => options.onCrowded?.("maxHandshakes"),
  });
  const httpSockets = new HttpSockets(options);
  const incomingSockets = new IncomingSockets(options, httpSockets);
  const server = createServer({ pauseOnConnect: false }, (socket) => {
    if (options.isBackground) socket.unref();
    const remoteAddress = `${socket.remoteAddress}:${socket.remotePort}`;
    const remove = pending.add(remoteAddress, () => socket.destroy());
    socket.once("close", remove);
    // `remove` is called at the acceptance and at the close; a second call does nothing.
    incomingSockets.take(socket, remoteAddress, remove);
  });
  await bind(server, options.address);
  if (options.isBackground) server.unref();
  server.on("error", (cause) => {
    options.onUnserved?.(new Error(`Cannot accept a connection: ${reasonOf(cause)}`, { cause }));
  });
  const { host } = parseHostPort(options.address);
  const bound = server.address();
  const port = typeof bound === "object" && bound !== null ? bound.port : 0;
  const close = () => {
    incomingSockets.close();
    // The port is free at once. The callback of `close` may come only after the last socket has
    // closed.
    if (server.listening) server.close();
    return httpSockets.close();
  };
  let closed: Promise<void> | undefined;
  const closeOnce = () => closed ??= close();
  const address = formatHostPort({ host, port });
  return { address, close: closeOnce, [Symbol.asyncDispose]: closeOnce };
}

async function bind(server: Server, address: string): Promise<void> {
  try {
    const [found = address] = await lookupAddresses(address);
    // Deno 2.9.6 throws an error that cannot be caught if `node:net` may not listen.
    checkPermission({ name: "net", host: found });
    await listen(server, found);
  } catch (thrown) {
    const cause = asError(thrown);
    // Only errors of the operating system have a code.
    const advice = "code" in cause && !isOutOfFiles(cause)
      ? ", choose another address or port 0"
      : "";
    throw new PulsingRuntimeError(`Cannot listen on ${address}: ${reasonOf(cause)}${advice}`, {
      kind: "listen-failed",
      address,
      cause,
    });
  }
}

function listen(server: Server, address: string): Promise<void> {
  const { host, port } = parseHostPort(address);
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen(port, host, () => {
      server.off("error", reject);
      resolve();
    });
  });
}
