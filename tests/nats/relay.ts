/** A TCP relay on the loopback between a client and its server, which can lose bytes. */

import { Buffer } from "node:buffer";
import { type AddressInfo, createConnection, createServer, type Socket } from "node:net";
import { Transform } from "node:stream";

/** Sees each piece of text that passes in one direction, and returns what to pass on. */
export type Filter = (text: string) => string;

/** Its faults hit the connections that exist; later ones are healthy. */
export class Relay implements AsyncDisposable {
  readonly #listener = createServer();
  readonly #pairs: (readonly [client: Socket, server: Socket])[] = [];

  /** Starts a relay to a server on the loopback. */
  static async to(
    address: string,
    filters?: { requests: Filter; answers: Filter },
  ): Promise<Relay> {
    const relay = new Relay();
    relay.#listener.on("connection", (client) => {
      const server = createConnection(Number(address.split(":")[1]), "127.0.0.1");
      for (const socket of [client, server]) socket.setNoDelay(true).on("error", () => {});
      if (filters === undefined) client.pipe(server).pipe(client);
      else {
        client.pipe(filtering(filters.requests)).pipe(server);
        server.pipe(filtering(filters.answers)).pipe(client);
      }
      relay.#pairs.push([client, server]);
    });
    await new Promise<void>((resolve) => relay.#listener.listen(0, "127.0.0.1", resolve));
    return relay;
  }

  /** `host:port` for the client. */
  get address(): string {
    return `127.0.0.1:${(this.#listener.address() as AddressInfo).port}`;
  }

  /** Requests still reach the server. */
  dropAnswers(): void {
    for (const [, server] of this.#pairs) server.unpipe().pause();
  }

  /** Nothing passes, and neither side learns that the other one has closed. */
  freeze(): void {
    for (const socket of this.#pairs.flat()) socket.unpipe().pause();
  }

  /** Ends the connections. */
  reset(): void {
    for (const socket of this.#pairs.splice(0).flat()) socket.destroy();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.reset();
    await new Promise((resolve) => this.#listener.close(resolve));
  }
}

function filtering(filter: Filter): Transform {
  return new Transform({
    transform: (bytes, _, done) =>
      done(null, Buffer.from(filter(bytes.toString("latin1")), "latin1")),
  });
}
