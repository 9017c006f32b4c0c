/** Stands between a NATS client and its server, and holds back what the client sends. */

import { createConnection, createServer, type Socket } from "node:net";

/** To the server, a client behind it freezes or dies between two of its requests. */
export class StallingProxy implements AsyncDisposable {
  address = "";
  /** What the server has sent. */
  bytesDown = 0;
  /** The subjects of the client's requests. */
  readonly subjects: string[] = [];
  readonly #listener = createServer((client) => this.#serve(client));
  readonly #sockets: Socket[] = [];
  #target = "";
  #left = Infinity;
  #held: (() => void)[] = [];
  #onStall = () => {};

  static async start(target: string): Promise<StallingProxy> {
    const proxy = new StallingProxy();
    proxy.#target = target;
    await new Promise<void>((resolve) => proxy.#listener.listen(0, "127.0.0.1", resolve));
    proxy.address = `127.0.0.1:${(proxy.#listener.address() as { port: number }).port}`;
    return proxy;
  }

  /** Lets some more requests pass. Resolves when the next one is held back. */
  stallAfter(requests: number): Promise<void> {
    this.#left = requests;
    return new Promise((resolve) => this.#onStall = resolve);
  }

  /** Delivers what was held back, and all that follows. */
  resume(): void {
    this.#left = Infinity;
    for (const deliver of this.#held.splice(0)) deliver();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await new Promise((resolve) => this.#listener.close(resolve));
  }

  #serve(client: Socket): void {
    const server = createConnection(Number(this.#target.split(":")[1]), "127.0.0.1");
    for (const socket of [client, server]) {
      this.#sockets.push(socket.setNoDelay().on("error", () => {}));
    }
    server.on("data", (bytes) => (this.bytesDown += bytes.length, client.write(bytes)));
    let unread = "";
    client.on("data", (bytes) => {
      unread += bytes.toString("latin1");
      for (let end; (end = unread.indexOf("\r\n")) >= 0;) {
        const words = unread.slice(0, end).split(" ");
        const isRequest = words[0]!.endsWith("PUB");
        const length = end + 2 + (isRequest ? Number(words.at(-1)) + 2 : 0);
        if (unread.length < length) return;
        const operation = unread.slice(0, length);
        unread = unread.slice(length);
        const deliver = () => void server.write(operation, "latin1");
        if (isRequest) this.subjects.push(words[1]!);
        if (!isRequest || this.#left-- > 0) deliver();
        else this.#held.push(deliver), this.#onStall();
      }
    });
  }
}
