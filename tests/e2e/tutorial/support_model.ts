/** A scripted model for the README's agent: it calls the tool, and numbers its answers. */

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

export class SupportModel implements AsyncDisposable {
  requests = 0;
  readonly #server = createServer(async (request, response) => {
    this.requests++;
    const delta = { role: "assistant", ...replyTo(JSON.parse(await text(request))) };
    const finish_reason = "tool_calls" in delta ? "tool_calls" : "stop";
    response.writeHead(200, { "content-type": "text/event-stream", "connection": "close" });
    const chunk = JSON.stringify({ choices: [{ delta, finish_reason }] });
    response.end(`data: ${chunk}\n\ndata: [DONE]\n\n`);
  });

  static async start(): Promise<SupportModel> {
    const model = new SupportModel();
    await once(model.#server.listen(0, "127.0.0.1"), "listening");
    return model;
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`; // it listens on TCP
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await once(this.#server.close(), "close");
  }
}

function replyTo({ messages }: { messages: { role: string; content: unknown }[] }): object {
  const questions = messages.filter(({ role }) => role === "user").length;
  const last = messages.at(-1)!;
  if (last.role === "tool") return { content: `Answer ${questions}: ${last.content}` };
  const call = { name: "track", arguments: JSON.stringify({ order: "17" }) };
  return { tool_calls: [{ index: 0, id: `call-${questions}`, function: call }] };
}
