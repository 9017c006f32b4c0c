/**
 * Finds the turns of a chat's history in the prompt of a model, and cuts the oldest off.
 *
 * The app's code stands between the two. It may add examples or context, prune the history, or call
 * a model about something else. So a turn is found by the text of its first message, and whatever
 * comes before the history stays.
 *
 * @module
 */

import { isTextUIPart, type UIMessage } from "ai";
import type { Prompt } from "../model_parts.ts";

/** The first message of a turn, by its index in the history and in the prompt. */
export interface TurnStart {
  readonly inHistory: number;
  readonly inPrompt: number;
}

/**
 * Returns the starts of the turns that a prompt has, the oldest first. The last is the question.
 *
 * @param history The earlier messages, and then the question.
 */
export function turnStartsOf(history: readonly UIMessage[], prompt: Prompt): TurnStart[] {
  const starts: TurnStart[] = [];
  for (const [inHistory, message] of [...history.entries()].reverse()) {
    if (message.role !== "user" && inHistory > 0) continue;
    const before = prompt.slice(0, starts[0]?.inPrompt);
    let inPrompt = before.findLastIndex((one) => contains(one, message));
    // The app may have rewritten the question, as for a search.
    if (inPrompt < 0 && inHistory === history.length - 1) {
      inPrompt = prompt.findLastIndex(({ role }) => role === "user");
    }
    if (inPrompt >= 0) starts.unshift({ inHistory, inPrompt });
  }
  return starts;
}

/** Removes the turns that begin within the history's first `cutCount` messages. */
export function withoutTurns(
  prompt: Prompt,
  starts: readonly TurnStart[],
  cutCount: number,
): Prompt {
  const from = starts[0]?.inPrompt ?? 0;
  const to = starts.find(({ inHistory }) => inHistory >= cutCount)?.inPrompt ?? 0;
  return prompt.filter(({ role }, index) => role === "system" || index < from || index >= to);
}

/** Returns the `cutCount` that also cuts the older half of the remaining turns, if any remain. */
export function nextCutCount(starts: readonly TurnStart[], cutCount: number): number | undefined {
  const kept = starts.filter(({ inHistory }) => inHistory >= cutCount);
  return kept.length > 1 ? kept[Math.floor(kept.length / 2)]?.inHistory : undefined;
}

function contains(sent: Prompt[number], { role, parts }: UIMessage): boolean {
  if (sent.role === "system" || sent.role !== role) return false;
  const text = parts.find(isTextUIPart)?.text;
  return sent.content.some((part) =>
    text === undefined ? part.type === "file" : part.type === "text" && part.text.includes(text)
  );
}
