/** Decides whether a question is stored, repeats an earlier request, or is refused. */

import type { Transcript } from "../history/transcript.ts";
import type { PlacedTurn } from "../history/turn.ts";
import { isSameData } from "../plain_data.ts";
import type { QueueState } from "./answer_queue.ts";
import type { Question } from "./posted_message.ts";

/** The most answers of a chat that are running or queued. */
export const MAX_OPEN_ANSWERS = 16;

/** A question that is stored. */
export interface Accepted {
  readonly answerId: string;
  /** Whether the call that has stored the question has also taken its answer out of the queue. */
  readonly isStarted?: boolean;
}

/** The answer to a question, or why the question was refused. */
export type Asked = Accepted | { readonly refusal: Refusal };

export type Refusal = "full" | "id-of-answer" | "passed" | "outdated";

/** A question on its way into a chat. */
export interface Arrival {
  readonly question: Question;
  /** The id that a new answer gets. */
  readonly answerId: string;
  /** The stored turn that has the id of the question. */
  readonly turn: PlacedTurn | undefined;
}

/** Returns the outcome of a question, unless it has to be stored: as a new turn, or for its own. */
export async function insteadOfStoring(
  { question: { message, isRegenerated, request }, answerId, turn }: Arrival,
  { open, turnCount }: QueueState & { readonly turnCount: number },
  transcript: Transcript,
): Promise<Asked | undefined> {
  if (turn === undefined) {
    if (request?.seen.includes(message.id)) return { refusal: "outdated" }; // it was removed
    return open.length >= MAX_OPEN_ANSWERS ? { refusal: "full" } : undefined;
  }
  if (turn.answer.id === message.id) return { refusal: "id-of-answer" };
  if (turn.answer.id === answerId) return { answerId };
  if (request !== undefined) {
    const hasSeenAll = await transcript.endsAllIn(turn.position, new Set(request.seen));
    return hasSeenAll ? undefined : { refusal: "outdated" };
  }
  // The SDK's own transport has no ids for requests, so an unchanged edit counts as a repetition.
  if (isRegenerated) return undefined;
  const stored = await transcript.withFiles(turn.question);
  if (!isSameData(stored.parts, message.parts)) return undefined;
  if (!turn.answer.isAbsent) return { answerId: turn.answer.id };
  // An appended question gets its first answer, but only an edit may remove later messages.
  return turn.position < turnCount - 1 ? { refusal: "passed" } : undefined;
}
