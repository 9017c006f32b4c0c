/** A scripted model for the README's agent: it asks three experts, and counts their answers. */

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";

export class LeadModel implements AsyncDisposable {
  requests = 0;
  readonly #server = createServer(async (request, response) => {
    this.requests++;
    const message = { role: "assistant", ...replyTo(JSON.parse(await text(request))) };
    const finish_reason = "tool_calls" in message ? "tool_calls" : "stop";
    response.writeHead(200, { "content-type": "application/json", "connection": "close" });
    response.end(JSON.stringify({ choices: [{ message, finish_reason }] }));
  });

  static async start(): Promise<LeadModel> {
    const model = new LeadModel();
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

function replyTo({ messages, tools }: { messages: { content: unknown }[]; tools?: [] }): object {
  if (tools === undefined) return { content: "To show the way" };
  const answers = messages.filter(({ content }) => content === "To show the way").length;
  if (answers > 0) return { content: `${answers} experts have answered` };
  const call = { name: "ask", arguments: JSON.stringify({ question: "Why do bees dance?" }) };
  return { tool_calls: ["a", "b", "c"].map((id) => ({ id, function: call })) };
}
