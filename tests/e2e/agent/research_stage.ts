/** Nodes of the research example, and a model server that counts and can hold their requests. */

import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { scriptedModel } from "../../../examples/research/scripted_model.ts";
import { type Client, connect } from "../../../lib/client/mod.ts";
import {
  ChildProcess,
  type Runtime,
  runtimeCommand,
} from "../../../lib/testing/processes/child_process.ts";

export const EXAMPLE: URL = new URL("../../../examples/research/", import.meta.url);

interface Node {
  readonly child: ChildProcess;
  readonly address: string;
}

export class ResearchStage implements AsyncDisposable {
  /** All that the nodes have printed. */
  readonly lines: string[] = [];
  /** The body of each request that the model has got. */
  readonly requests: string[] = [];
  /** Whether the model leaves new requests unanswered. */
  isHolding = false;
  /** The unanswered requests whose callers still wait. */
  held = 0;
  readonly #runtime: Runtime;
  readonly #storage: string;
  /** The oldest comes first. */
  readonly #nodes: Node[] = [];
  readonly #model = createServer((request, response) => {
    this.#answer(request, response).catch(() => response.destroy()); // its node was killed
  });
  #replaced = Promise.resolve();

  constructor(runtime: Runtime, storage: string) {
    this.#runtime = runtime;
    this.#storage = storage;
  }

  /** Starts a node that joins the others. */
  async start(): Promise<void> {
    if (!this.#model.listening) await once(this.#model.listen(0, "127.0.0.1"), "listening");
    const { port } = this.#model.address() as AddressInfo; // it is TCP
    const seeds = this.#nodes.flatMap(({ address }) => ["--join", address]);
    const ready = Promise.withResolvers<string>();
    const child = new ChildProcess({
      command: await runtimeCommand(this.#runtime),
      script: new URL("main.ts", EXAMPLE),
      args: ["--serve", "--model-url", `http://127.0.0.1:${port}`, ...seeds],
      env: { PULSING_STORAGE: this.#storage },
      onLine: (line) => {
        this.lines.push(line);
        const [, address] = /^Gateway: http:\/\/(.*)\/$/.exec(line) ?? [];
        if (address !== undefined) ready.resolve(address);
      },
    });
    void child.ended.then((how) => ready.reject(new Error(`A node has ended ${how}`)));
    this.#nodes.push({ child, address: await ready.promise });
  }

  /** Kills the oldest node and starts another. The model waits, so that no run ends meanwhile. */
  replace(): Promise<void> {
    this.#replaced = this.#kill().then(() => this.start());
    return this.#replaced;
  }

  /** Connects a tenant to the gateway of the newest node. */
  connect(tenant: string): Promise<Client> {
    return connect(`http://${this.#nodes.at(-1)?.address}`, { token: tenant });
  }

  /** Runs the example's command beside the nodes, and returns what it prints. */
  async command(...args: string[]): Promise<string> {
    const lines: string[] = [];
    await using child = new ChildProcess({
      command: await runtimeCommand(this.#runtime),
      script: new URL("main.ts", EXAMPLE),
      args: [...args, ...this.#nodes.flatMap(({ address }) => ["--join", address])],
      env: { PULSING_STORAGE: this.#storage },
      onLine: (line) => lines.push(line),
    });
    await child.ended;
    return lines.join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    while (this.#nodes.length > 0) await this.#kill();
    this.#model.close();
  }

  /** Ends the oldest node as `kill -9` does. */
  async #kill(): Promise<void> {
    await this.#nodes.shift()?.child[Symbol.asyncDispose]();
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await text(request);
    this.requests.push(body);
    if (this.isHolding) {
      this.held++;
      request.socket.once("close", () => this.held--);
      return;
    }
    await this.#replaced;
    const answer = await scriptedModel(new Request("http://model", { method: "POST", body }));
    response.writeHead(200, { "content-type": "application/json" }).end(await answer.text());
  }
}
