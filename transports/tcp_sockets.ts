/**
 * The part of the TCP transport that uses sockets.
 *
 * @module
 */

import type { Connection, DialOptions } from "../lib/transport.ts";
import { dialSocket } from "./sockets/connect.ts";
import { SocketConnection } from "./sockets/socket_connection.ts";

export { listenOnSharedPort as listen } from "./port/listener.ts";
export { lookupAddresses as lookup } from "./sockets/lookup.ts";

/** Connects to another node. */
export async function dial(address: string, options: DialOptions = {}): Promise<Connection> {
  const { socket, trust } = await dialSocket(address, options);
  return new SocketConnection(socket, { remoteAddress: address, trust });
}
