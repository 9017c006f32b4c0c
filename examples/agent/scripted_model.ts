/** A script in place of a model, behind the OpenAI API. It needs no key and no download. */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";

type Message = { role: string; content: string | unknown[] };

const WORD_MS = 60;
const DIMENSIONS = 256;

export async function scriptedModel(request: Request, wordMs: number = WORD_MS): Promise<Response> {
  const { input, messages } = await request.json();
  if (input) return Response.json({ data: input.map((t: string) => ({ embedding: count(t) })) });
  async function* events() {
    const { text, call } = replyTo(messages.at(-1));
    for (const content of text.split(/(?<= )/)) {
      await sleep(wordMs, undefined, { signal: request.signal });
      yield event({ delta: { content } });
    }
    if (call) yield event({ delta: { tool_calls: [call] } });
    const usage = { prompt_tokens: wordsIn(messages), completion_tokens: wordsIn(text) };
    yield event({ delta: {}, finish_reason: call ? "tool_calls" : "stop" }, usage);
  }
  const iterator = events();
  const body = new ReadableStream({
    async pull(controller) {
      const { done, value } = await iterator.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
  });
  return new Response(body, { headers: { "content-type": "text/event-stream" } });
}

function replyTo({ role, content }: Message): { text: string; call?: object } {
  if (Array.isArray(content)) return { text: "I have got a photo, but a script cannot see." };
  if (role === "tool") return { text: `The tool has answered: ${content}` };
  if (/^time\b/i.test(content)) return calling("localTime", {});
  const [, verb = "", rest = ""] = /^(\w+)\s+(.+)/s.exec(content.trim()) ?? [];
  const [to, ...words] = rest.split(" ");
  switch (verb.toLowerCase()) {
    case "remember":
      return calling("addDocument", { text: rest });
    case "search":
      return calling("searchDocuments", { query: rest });
    case "email":
      return calling("sendEmail", { to, text: words.join(" ") });
  }
  const length = /^count/i.test(content) ? Math.min(parseInt(rest) || 200, 10_000) : 0;
  const numbers = Array.from({ length }, (_, index) => index + 1);
  return {
    text:
      `I am a scripted model in process ${process.pid}. I know "count", "time", "remember TEXT", ` +
      `"search WORDS" and "email NAME TEXT". ${numbers.join(" ")}`.trim(),
  };
}

function calling(name: string, input: object) {
  const id = `call_${crypto.randomUUID().slice(0, 8)}`;
  const call = { index: 0, id, function: { name, arguments: JSON.stringify(input) } };
  return { text: `My script says to call ${name}.`, call };
}

function wordsIn(value: unknown): number {
  return JSON.stringify(value).split(" ").length;
}

function event(choice: object, usage?: object): Uint8Array {
  return new TextEncoder().encode(`data: ${JSON.stringify({ choices: [choice], usage })}\n\n`);
}

/** Counts the words of a text by their hashes, so texts with the same words are close. */
function count(text: string): number[] {
  const counts = new Array(DIMENSIONS).fill(0);
  for (const word of text.toLowerCase().match(/\p{L}+/gu) ?? []) {
    counts[[...word].reduce((hash, c) => (hash * 31 + c.charCodeAt(0)) % DIMENSIONS, 0)]++;
  }
  return counts;
}
