/**
 * Nodes of the agent example behind a load balancer without sticky sessions, and a model server
 * whose answers the check can hold.
 *
 * @module
 */

import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { scriptedModel } from "../../../examples/agent/scripted_model.ts";
import {
  ChildProcess,
  type Runtime,
  runtimeCommand,
} from "../../../lib/testing/processes/child_process.ts";

export const EXAMPLE: URL = new URL("../../../examples/agent/", import.meta.url);

/** An answer that is held stops after this many words. */
const WORDS_BEFORE_HOLD = 30;

interface Node {
  readonly child: ChildProcess;
  readonly port: number;
}

export class Stage implements AsyncDisposable {
  /** The nodes that run, by their number. */
  readonly nodes: Map<number, Node> = new Map();
  /** All that the nodes have printed. */
  readonly lines: string[] = [];
  /** For each call of the model, the number of its node and whether it was aborted. */
  readonly modelCalls: { readonly node: number; isAborted: boolean }[] = [];
  readonly #runtime: Runtime;
  readonly #storage: string;
  readonly #balancer = createServer((client) => {
    const node = [...this.nodes.values()][this.#connections++ % this.nodes.size];
    const server = node && connect(node.port, "127.0.0.1");
    if (server === undefined) return void client.destroy();
    for (const [from, to] of [[client, server], [server, client]] as const) {
      from.setNoDelay().on("error", () => to.destroy()).pipe(to);
    }
  });
  readonly #model = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    (request) => this.#answer(request),
  );
  #hold: PromiseWithResolvers<void> | undefined = undefined;
  #connections = 0;
  #started = 0;

  constructor(runtime: Runtime, storage: string) {
    this.#runtime = runtime;
    this.#storage = storage;
  }

  /** The address of the load balancer. */
  get url(): string {
    return `http://127.0.0.1:${(this.#balancer.address() as AddressInfo).port}`; // it is TCP
  }

  async listen(): Promise<void> {
    await once(this.#balancer.listen(0, "127.0.0.1"), "listening");
  }

  /** Starts a node that joins the others. */
  async start(model: "model server" | "built-in script" = "model server"): Promise<void> {
    const number = ++this.#started;
    const args = [...this.nodes.values()].flatMap(({ port }) => ["--join", `127.0.0.1:${port}`]);
    if (model === "model server") {
      args.push("--model-url", `http://127.0.0.1:${this.#model.addr.port}/${number}`);
    }
    const ready = Promise.withResolvers<number>();
    const child = new ChildProcess({
      command: await runtimeCommand(this.#runtime),
      script: new URL("main.ts", EXAMPLE),
      args: ["--port", "0", ...args],
      env: { PULSING_STORAGE: this.#storage },
      onLine: (line) => {
        this.lines.push(`node ${number}: ${line}`);
        const [, port] = /^Chat: .*:(\d+)\/$/.exec(line) ?? [];
        if (port !== undefined) ready.resolve(Number(port));
      },
    });
    void child.ended.then((how) => ready.reject(new Error(`Node ${number} has ended ${how}`)));
    this.nodes.set(number, { child, port: await ready.promise });
  }

  /** Ends nodes as `kill -9` does. */
  async kill(...numbers: number[]): Promise<void> {
    await Promise.all(numbers.map(async (number) => {
      const { child } = this.nodes.get(number)!;
      this.nodes.delete(number);
      child.signal("SIGKILL");
      await child.ended;
    }));
  }

  /** Lets long answers stop in the middle until {@link release}. */
  hold(): void {
    this.#hold = Promise.withResolvers();
  }

  release(): void {
    this.#hold?.resolve();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.release();
    await this.kill(...this.nodes.keys());
    this.#balancer.close();
    await this.#model.shutdown();
  }

  async #answer(request: Request): Promise<Response> {
    const call = { node: parseInt(new URL(request.url).pathname.slice(1)), isAborted: false };
    this.modelCalls.push(call);
    const text = await request.text();
    if (text.includes("overflow")) return refusal(400, "it exceeds the available context size");
    if (/"forbidden"}]/.test(text)) return refusal(401, "wrong key sk-secret");
    const copy = new Request(request.url, { method: "POST", body: text });
    const reader = (await scriptedModel(copy)).body!.getReader();
    let words = 0;
    const body = new ReadableStream({
      pull: async (controller) => {
        if (++words > WORDS_BEFORE_HOLD) await this.#hold?.promise;
        const { done, value } = await reader.read();
        if (done) controller.close();
        else controller.enqueue(value);
      },
      cancel() {
        call.isAborted = true;
        return reader.cancel();
      },
    });
    return new Response(body, { headers: { "content-type": "text/event-stream" } });
  }
}

function refusal(status: number, message: string): Response {
  return Response.json({ error: { message } }, { status });
}
