/** The real providers of Anthropic, OpenAI and Google, and a server on the loopback that answers them. */

import { createAnthropic } from "@ai-sdk/anthropic";
import { createGoogleGenerativeAI } from "@ai-sdk/google";
import { createOpenAI } from "@ai-sdk/openai";
import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import type { Model } from "../../../lib/ai/model_parts.ts";

/** One answer of a model. */
export interface Turn {
  readonly thought?: string;
  readonly text?: string;
  readonly calls?: readonly (readonly [name: string, input: object])[];
  /** More content, in the format of Anthropic. */
  readonly blocks?: readonly object[];
  /** In place of its last event, the stream ends or stays silent. */
  readonly fault?: "cut" | "stall";
  readonly status?: number;
}

/** An answer as one body, and as a stream of `events` and then `ending`. */
interface Wire {
  readonly whole: object;
  readonly events: object[];
  readonly ending: object[];
}

const PROVIDERS = {
  anthropic: { create: createAnthropic, id: "claude-sonnet-4-5", write: anthropicWire },
  openai: { create: createOpenAI, id: "gpt-5", write: openaiWire },
  google: { create: createGoogleGenerativeAI, id: "gemini-2.5-pro", write: googleWire },
};

export type Provider = "anthropic" | "openai" | "google";

interface ModelServer extends AsyncDisposable {
  readonly model: Model;
  readonly requests: object[];
}

/** Answers each request with the next turn. */
export async function serveModel(provider: Provider, turns: readonly Turn[]): Promise<ModelServer> {
  const { create, id, write } = PROVIDERS[provider];
  const requests: object[] = [];
  const server = createServer(async (request, response) => {
    const body = Object(await json(request));
    const turn = turns[requests.length] ?? { status: 400 };
    requests.push({ url: request.url, headers: { ...request.headers, host: "" }, body });
    const { whole, events, ending } = write(turn, requests.length);
    response.writeHead(turn.status ?? 200, { connection: "close" });
    if (turn.status) return response.end('{"type":"error","error":{"type":"no","message":"No"}}');
    if (!body.stream && !request.url?.includes("alt=sse")) {
      return response.end(JSON.stringify(whole));
    }
    const sent = turn.fault ? events : [...events, ...ending];
    response.write(sent.map((event) => `data: ${JSON.stringify(event)}\n\n`).join(""));
    return turn.fault === "stall" ? response : response.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const baseURL = `http://127.0.0.1:${Object(server.address()).port}`;
  let ids = 0;
  const settings = { baseURL, apiKey: "unused", generateId: () => `id${ids++}` };
  const modelOf: (id: string) => Model = create(settings);
  return {
    model: modelOf(id),
    requests,
    async [Symbol.asyncDispose]() {
      const closed = once(server.close(), "close");
      server.closeAllConnections();
      await closed;
    },
  };
}

function pieces(text = ""): string[] {
  return text.match(/.{1,5}/gs) ?? [];
}

function anthropicWire({ thought, text, calls = [], blocks = [] }: Turn, n: number): Wire {
  const content: object[] = [];
  const usage = { input_tokens: 10 * n, output_tokens: n, cache_read_input_tokens: 3 };
  const message = { type: "message", id: `msg_${n}`, model: "claude", role: "assistant", usage };
  const events: object[] = [{ type: "message_start", message }, { type: "ping" }];
  function add(block: object, empty: object = {}, deltas: object[] = []): void {
    const index = content.push(block) - 1;
    events.push(
      { type: "content_block_start", index, content_block: { ...block, ...empty } },
      ...deltas.map((delta) => ({ type: "content_block_delta", index, delta })),
      { type: "content_block_stop", index },
    );
  }
  if (thought) {
    add({ type: "thinking", thinking: thought, signature: "signed" }, { thinking: "" }, [
      ...pieces(thought).map((thinking) => ({ type: "thinking_delta", thinking })),
      { type: "signature_delta", signature: "signed" },
    ]);
  }
  for (const block of blocks) add(block);
  if (text) {
    add(
      { type: "text", text },
      { text: "" },
      pieces(text).map((text) => ({ type: "text_delta", text })),
    );
  }
  for (const [index, [name, input]] of calls.entries()) {
    const deltas = pieces(JSON.stringify(input)).map((piece) => ({
      type: "input_json_delta",
      partial_json: piece,
    }));
    add({ type: "tool_use", id: `call_${n}_${index}`, name, input }, { input: {} }, deltas);
  }
  const delta = { stop_reason: calls.length > 0 ? "tool_use" : "end_turn" };
  const ending = [{ type: "message_delta", delta, usage }, { type: "message_stop" }];
  return { whole: { ...message, ...delta, content }, events, ending };
}

function openaiWire({ thought, text, calls = [] }: Turn, n: number): Wire {
  const output: object[] = [];
  const response = { id: `resp_${n}`, created_at: 1, model: "gpt" };
  const events: object[] = [{ type: "response.created", response }];
  function add(fields: object, kind: string, streamed: string): void {
    const item = { id: `item_${n}_${output.length}`, status: "completed", ...fields };
    const place = { output_index: output.push(item) - 1, item_id: item.id, summary_index: 0 };
    events.push(
      { type: "response.output_item.added", ...place, item },
      ...pieces(streamed).map((delta) => ({ type: `response.${kind}.delta`, ...place, delta })),
      { type: "response.output_item.done", ...place, item },
    );
  }
  if (thought) {
    const summary = [{ type: "summary_text", text: thought }];
    add(
      { type: "reasoning", encrypted_content: "signed", summary },
      "reasoning_summary_text",
      thought,
    );
  }
  if (text) {
    const content = [{ type: "output_text", text, annotations: [] }];
    add({ type: "message", role: "assistant", content }, "output_text", text);
  }
  for (const [index, [name, input]] of calls.entries()) {
    const call = { call_id: `call_${n}_${index}`, name, arguments: JSON.stringify(input) };
    add({ type: "function_call", ...call }, "function_call_arguments", call.arguments);
  }
  const whole = { ...response, output, usage: { input_tokens: 10 * n, output_tokens: n } };
  return { whole, events, ending: [{ type: "response.completed", response: whole }] };
}

function googleWire({ thought, text, calls = [] }: Turn, n: number): Wire {
  const parts = [
    ...pieces(thought).map((text) => ({ text, thought: true })),
    ...pieces(text).map((text) => ({ text })),
    ...calls.map(([name, args]) => ({ functionCall: { name, args }, thoughtSignature: "signed" })),
  ];
  const groundingChunks = [{ web: { uri: `https://source.invalid/${n}`, title: "Source" } }];
  const end = { finishReason: "STOP", groundingMetadata: { groundingChunks } };
  const answer = (parts: object[], more: object = {}) => ({
    responseId: `resp_${n}`,
    candidates: [{ content: { role: "model", parts }, ...more }],
    usageMetadata: { promptTokenCount: 10 * n, candidatesTokenCount: n },
  });
  return {
    whole: answer(parts, end),
    events: parts.map((part) => answer([part])),
    ending: [answer([], end)],
  };
}
