/** A script in place of a model, behind the OpenAI API. It needs no key and no download. */

import { setTimeout as sleep } from "node:timers/promises";

interface Message {
  role: string;
  content: string;
}

/** An answer takes between this time and twice as long. */
const ANSWER_MS = 400;

export async function scriptedModel(request: Request): Promise<Response> {
  const { messages, tools } = await request.json();
  await sleep(ANSWER_MS * (1 + Math.random()), undefined, { signal: request.signal });
  const message = { role: "assistant", ...replyTo(messages.at(-1), tools) };
  const finish_reason = "tool_calls" in message ? "tool_calls" : "stop";
  const usage = { prompt_tokens: wordsIn(messages), completion_tokens: wordsIn(message) };
  return Response.json({ choices: [{ message, finish_reason }], usage });
}

function wordsIn(value: unknown): number {
  return JSON.stringify(value).split(" ").length;
}

function replyTo({ role, content }: Message, tools: unknown[] | undefined): object {
  if (role === "tool") return { content: "I am a scripted model, and have found nothing." };
  if (tools !== undefined) {
    const call = { name: "search", arguments: JSON.stringify({ query: content }) };
    return { tool_calls: [{ id: "call_1", function: call }] };
  }
  const [, count, topic] = /^Ask (\d+) questions.*about: (.*)/s.exec(content) ?? [];
  if (count === undefined) {
    const findings = content.split("\n").length - 1;
    return { content: `I am a scripted model. A real one would sum up ${findings} findings here.` };
  }
  const questions = Array.from(
    { length: Number(count) },
    (_, n) => `What is fact ${n + 1} about ${topic}?`,
  );
  return { content: JSON.stringify({ questions }) };
}
