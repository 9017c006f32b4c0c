/**
 * The socket of the NATS client, made safe against servers that reset it or stop reading.
 *
 * The client's own transport removes all listeners from a socket several times during its life. An
 * error that arrives then is uncaught and ends the process; on Deno, a server that refuses
 * credentials can cause one. It also waits for pending writes before it leaves a silent server, and
 * cannot cancel a dial.
 *
 * @module
 */

import { createConnection, type Socket } from "node:net";
import { checkServerIdentity, type PeerCertificate, type TLSSocket } from "node:tls";
import { ConnectionError } from "@nats-io/transport-node";
import { NodeTransport } from "@nats-io/transport-node/lib/node_transport.js";

interface Endpoint {
  readonly hostname: string;
  readonly port: number;
}

/** A transport whose sockets always have a listener for errors, and close without waiting. */
export class GuardedTransport extends NodeTransport {
  /** The TCP socket, and the TLS socket on top of it if there is one. */
  readonly #sockets: Socket[] = [];

  override dial({ hostname, port }: Endpoint): Promise<Socket> {
    const socket = this.#guard(createConnection(port, hostname).setNoDelay(true));
    return new Promise((resolve, reject) => {
      socket.once("connect", () => resolve(socket));
      socket.once("error", reject);
      socket.once("close", () => reject(new ConnectionError("connection closed")));
    });
  }

  override async startTLS(): Promise<TLSSocket> {
    if (!this.tlsName) this.#acceptAddress(this.socket.remoteAddress ?? "");
    return this.#guard(await super.startTLS());
  }

  override async tlsFirst(endpoint: Endpoint): Promise<TLSSocket> {
    this.socket = await this.dial(endpoint);
    return this.#guard(await super.tlsFirst(endpoint));
  }

  override disconnect(): void {
    void this.close();
  }

  override close(error?: Error): Promise<void> {
    const closed = super.close(error);
    for (const socket of this.#sockets.splice(0).reverse()) socket.destroy();
    return closed;
  }

  /** For a server that is given by its IP address, the client expects the name "localhost". */
  #acceptAddress(address: string): void {
    const check = (name: string, certificate: PeerCertificate) =>
      checkServerIdentity(name, certificate) && checkServerIdentity(address, certificate);
    const tls = { checkServerIdentity: check, ...this.options.tls };
    this.options = { ...this.options, tls };
  }

  /** The client learns of a broken socket from its `close` event, so the error can be dropped. */
  #guard<S extends Socket>(socket: S): S {
    const removeAll = socket.removeAllListeners.bind(socket);
    const listen = () => socket.on("error", () => {});
    socket.removeAllListeners = (...event: [(string | symbol)?]) => {
      removeAll(...event);
      return listen();
    };
    this.#sockets.push(socket);
    return listen();
  }
}
