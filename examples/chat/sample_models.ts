/**
 * Stand-ins for the models, which need no download.
 *
 * @module
 */

import { setTimeout as sleep } from "node:timers/promises";
import type { ChatDelta, ChatRequest } from "@pulsing/core/openai";

const TOKENS = ("These are sample tokens: no language model is loaded. Everything else is real. " +
  "The router sent your message to the worker with the fewest open requests, and each word comes " +
  "from a generator in that process. Press Stop, and the generator ends. Kill the worker while " +
  "it writes, and you get an error instead of half an answer. Your next message then goes to " +
  "another worker.").split(/(?= )/);

const DIMENSIONS = 384;

/** Yields a fixed text word by word, at the pace of a small model. */
export async function* sampleChat(request: ChatRequest): AsyncGenerator<ChatDelta> {
  const tokens = TOKENS.slice(0, request.max_completion_tokens);
  for (const content of tokens) yield await sleep(60, { content });
  if (tokens.length < TOKENS.length) yield { finish_reason: "length" };
}

/** Counts letter pairs, so texts with similar spelling get similar vectors. */
export function sampleEmbed(texts: readonly string[]): Float32Array[] {
  return texts.map((text) => {
    const letters = ` ${text.toLowerCase()} `;
    const counts = new Float32Array(DIMENSIONS);
    for (let at = 1; at < letters.length; at++) {
      const slot = (31 * letters.charCodeAt(at - 1) + letters.charCodeAt(at)) % DIMENSIONS;
      counts[slot] = (counts[slot] ?? 0) + 1;
    }
    const length = Math.hypot(...counts);
    return counts.map((count) => count / length);
  });
}
