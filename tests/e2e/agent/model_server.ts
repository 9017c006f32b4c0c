/** The scripted model of the agent example as a server, whose answers a check can hold. */

import { scriptedModel } from "../../../examples/agent/scripted_model.ts";

/** An answer that is held stops after this many words. */
const WORDS_BEFORE_HOLD = 30;
const WORD_MS = 5;

/** One call of the model. */
export interface ModelCall {
  /** The number of the node that has called. */
  readonly node: number;
  /** The texts of the user in its prompt. */
  readonly questions: string[];
  isAborted: boolean;
}

export class ModelServer implements AsyncDisposable {
  readonly calls: ModelCall[] = [];
  readonly #server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    (request) => this.#answer(request),
  );
  #hold: PromiseWithResolvers<void> | undefined = undefined;

  /** The base URL under which calls are recorded as those of this node. */
  urlFor(node: number): string {
    return `http://127.0.0.1:${this.#server.addr.port}/${node}`;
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
    await this.#server.shutdown();
  }

  async #answer(request: Request): Promise<Response> {
    const node = parseInt(new URL(request.url).pathname.slice(1));
    const text = await request.text();
    const call = { node, questions: questionsIn(text), isAborted: false };
    this.calls.push(call);
    const isTooLong = text.includes("overflow") || /bulky.*bulky/.test(text);
    if (isTooLong) return refusal(400, "it exceeds the available context size");
    if (text.includes("forbidden")) return refusal(401, "wrong key sk-secret");
    if (text.includes("malformed")) return refusal(400, "bad request with key sk-secret");
    const copy = new Request(request.url, { method: "POST", body: text });
    const reader = (await scriptedModel(copy, WORD_MS)).body!.getReader();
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

function questionsIn(request: string): string[] {
  const messages: { role: string; content: unknown }[] = JSON.parse(request).messages ?? [];
  return messages.filter(({ role }) => role === "user").map(({ content }) => String(content));
}

function refusal(status: number, message: string): Response {
  return Response.json({ error: { message } }, { status });
}
