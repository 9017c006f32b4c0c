/** The examples' scripted model and bank, behind a server that records and holds requests. */

import { scriptedServer } from "../../../examples/frameworks/scripted_server.ts";
import { eventually } from "../../harness.ts";

const timeoutMs = 60_000;

/** A request to the model or the bank. */
export interface Seen {
  readonly to: "model" | "bank";
  readonly body: string;
  readonly idempotencyKey: string | null;
}

export class WatchedServer implements AsyncDisposable {
  readonly #seen: Seen[] = [];
  readonly #holds = new Set<(request: Seen) => boolean>();
  readonly #server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    (request) => this.#answer(request),
  );
  readonly #closing = new AbortController();

  get url(): string {
    return `http://127.0.0.1:${this.#server.addr.port}`;
  }

  /** The requests to the model or the bank that name an order. */
  requests(to: Seen["to"], order: string): Seen[] {
    const word = new RegExp(`order\\W+${order}\\b`);
    return this.#seen.filter((request) => request.to === to && word.test(request.body));
  }

  /**
   * Resolves at the next request that has the text. That request gets only the first event of a
   * stream, or no byte of another answer.
   */
  async hold(to: Seen["to"], text: string): Promise<void> {
    const matches = (request: Seen) => request.to === to && request.body.includes(text);
    this.#holds.add(matches);
    await eventually(() => !this.#holds.has(matches), { what: `${text} at the ${to}`, timeoutMs });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#server.shutdown();
  }

  async #answer(request: Request): Promise<Response> {
    const seen: Seen = {
      to: request.url.endsWith("/refunds") ? "bank" : "model",
      body: await request.text(),
      idempotencyKey: request.headers.get("idempotency-key"),
    };
    this.#seen.push(seen);
    const response = await scriptedServer(
      new Request(request.url, { method: "POST", body: seen.body }),
    );
    const hold = [...this.#holds].find((matches) => matches(seen));
    if (hold === undefined) return response;
    this.#holds.delete(hold);
    const [firstEvent = ""] = /^data: .*\n\n/.exec(await response.text()) ?? [];
    const stalled = new ReadableStream<string>({
      start: (controller) => {
        if (firstEvent !== "") controller.enqueue(firstEvent);
        this.#closing.signal.addEventListener("abort", () => controller.error());
      },
    });
    return new Response(stalled.pipeThrough(new TextEncoderStream()), response);
  }
}
