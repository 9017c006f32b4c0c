/** The endpoint of a provider: one address that leads to the current primary, or refuses. */

import { Buffer } from "node:buffer";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { Transform } from "node:stream";
import { urlOf } from "./server.ts";

/** The message that ends each request of the extended protocol. */
const SYNC = Buffer.from("S\0\0\0\x04");
/** The name of a prepared statement. Its text follows in the message that prepares it. */
const PREPARED = /(pulsing_[0-9a-f]{32})\0([^\0]{5,})?/g;

export class Endpoint implements AsyncDisposable {
  /** What new connections get in place of the server: an error of the proxy, or a closed socket. */
  refusal: { code: string; message: string } | "hang up" | undefined;
  /** Makes it close a connection that sends this text, as a proxy may that cannot handle it. */
  hangsUpAt: string | undefined;
  /** Makes it close the next connection that sends this text, before the server gets it. */
  hangsUpOnceAt: string | undefined;
  /** How fast the requests of new connections travel to the server. */
  bytesPerMs: number = Infinity;
  /** The round trips so far, apart from logins. Each is what the client has sent, with its SQL. */
  readonly requests: string[] = [];
  readonly #listener = createServer((client) => this.#accept(client));
  readonly #open = new Set<Socket>();
  readonly #servers = new Set<Socket>();
  readonly #statements = new Map<string, string>();
  #port = 0;

  static async to(server: { port: number }): Promise<Endpoint> {
    const endpoint = new Endpoint();
    endpoint.leadTo(server);
    await new Promise<void>((resolve) => endpoint.#listener.listen(0, "127.0.0.1", resolve));
    return endpoint;
  }

  get address(): string {
    return `127.0.0.1:${(this.#listener.address() as AddressInfo).port}`;
  }

  get url(): string {
    return `${urlOf(this.address)}?sslmode=disable`;
  }

  /** Ends all connections, and leads new ones to a server. */
  leadTo({ port }: { port: number }): void {
    this.#port = port;
    this.cut();
  }

  cut(): void {
    for (const socket of this.#open) socket.destroy();
  }

  /** The server still gets the requests of the open connections. */
  dropAnswers(): void {
    for (const server of this.#servers) server.unpipe().resume();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.cut();
    await new Promise((resolve) => this.#listener.close(resolve));
  }

  /** The texts of the prepared statements that a request names. */
  #statementsIn(request: string): string[] {
    return Array.from(request.matchAll(PREPARED), ([, name = "", text]) => {
      if (text !== undefined) this.#statements.set(name, text);
      return this.#statements.get(name) ?? "";
    });
  }

  #accept(client: Socket): void {
    const { refusal } = this;
    this.#open.add(client);
    client.on("error", () => {}).on("close", () => this.#open.delete(client));
    if (refusal === "hang up") {
      client.destroy();
    } else if (refusal !== undefined) {
      const packet = Buffer.from(`E....SFATAL\0C${refusal.code}\0M${refusal.message}\0\0`);
      packet.writeInt32BE(packet.length - 1, 1);
      client.once("data", () => client.end(packet));
    } else {
      const server = connect(this.#port, "127.0.0.1").on("error", () => {});
      client.on("close", () => server.destroy());
      server.on("close", () => client.destroy());
      this.#servers.add(server.on("close", () => this.#servers.delete(server)));
      const uplink = this.bytesPerMs === Infinity ? client : client.pipe(slowedTo(this.bytesPerMs));
      client.setNoDelay();
      client.on("data", (piece: Buffer) => {
        if (this.hangsUpOnceAt === undefined || !piece.includes(this.hangsUpOnceAt)) return;
        this.hangsUpOnceAt = undefined;
        server.destroy();
      });
      uplink.pipe(server.setNoDelay()).pipe(client);
      client.on("data", (piece: Buffer) => {
        if (this.hangsUpAt !== undefined && piece.includes(this.hangsUpAt)) client.destroy();
        const statements = this.#statementsIn(piece.toString("latin1", 0, 65_536));
        if (!piece.subarray(-SYNC.length).equals(SYNC)) return;
        this.requests.push(piece.toString("latin1", 0, 4_096) + statements.join());
        if (this.requests.length > 10_000) this.requests.splice(0, 5_000);
      });
    }
  }
}

function slowedTo(bytesPerMs: number): Transform {
  return new Transform({
    transform(piece: Buffer, _, done) {
      setTimeout(() => done(null, piece), piece.length / bytesPerMs);
    },
  });
}
