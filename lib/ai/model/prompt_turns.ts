/**
 * Cuts the oldest turns of a chat out of a prompt that is too long for its model. A turn is a
 * question with its answer. `history_fit.ts` decides when to cut.
 *
 * The chat knows its stored messages, but the app's code builds the prompt from them. It may add
 * examples or context, prune the history, or call a model about something else. So a turn is found
 * by searching the prompt for the text of its first message. For example, the stored question
 * "Why?" is also found in "Be brief. Why?". System messages, and whatever comes before the oldest
 * turn that is found, are never cut.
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
  const question = history.at(-1);
  if (question === undefined) return [];
  const withText = prompt.findLastIndex((one) => contains(one, question));
  const byText = startsUpTo(history, prompt, withText);
  // The app may have rewritten the question, as for a search. Its text is then missing, or is found
  // in an earlier turn, which hides the turns after that one.
  const byPlace = startsUpTo(history, prompt, prompt.findLastIndex(({ role }) => role === "user"));
  return byPlace.length > byText.length ? byPlace : byText;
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

/** Returns the starts of the turns, given the question's index in the prompt, or none for -1. */
function startsUpTo(history: readonly UIMessage[], prompt: Prompt, last: number): TurnStart[] {
  if (last < 0) return [];
  const starts = [{ inHistory: history.length - 1, inPrompt: last }];
  for (const [inHistory, message] of [...history.slice(0, -1).entries()].reverse()) {
    if (message.role !== "user" && inHistory > 0) continue;
    const before = prompt.slice(0, starts[0]?.inPrompt);
    const inPrompt = before.findLastIndex((one) => contains(one, message));
    if (inPrompt >= 0) starts.unshift({ inHistory, inPrompt });
  }
  return starts;
}

function contains(sent: Prompt[number], { role, parts }: UIMessage): boolean {
  if (sent.role === "system" || sent.role !== role) return false;
  // The SDK leaves out an empty text, as beside a file.
  const text = parts.filter(isTextUIPart).find(({ text }) => text !== "")?.text;
  return sent.content.some((part) =>
    text === undefined ? part.type === "file" : part.type === "text" && part.text.includes(text)
  );
}
