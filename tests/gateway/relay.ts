/**
 * A TCP relay between a client and a gateway that can lose its connections.
 *
 * @module
 */

import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { parseHostPort } from "../../lib/address.ts";

export interface Relay extends AsyncDisposable {
  readonly url: string;
  /** Keeps the present connections open, and drops all their bytes. */
  mute(): void;
  /** Closes the present connections. */
  cut(): void;
}

export async function startRelay(address: string): Promise<Relay> {
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const gateway = connect(parseHostPort(address));
    for (const [from, to] of [[client, gateway], [gateway, client]] as const) {
      sockets.add(from.setNoDelay());
      from.on("error", () => {}).on("close", () => sockets.delete(from)).pipe(to);
    }
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const cut = () => sockets.forEach((socket) => socket.destroy());
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, // it listens on TCP
    mute: () => sockets.forEach((socket) => socket.unpipe().resume()),
    cut,
    async [Symbol.asyncDispose]() {
      cut();
      await once(server.close(), "close");
    },
  };
}
