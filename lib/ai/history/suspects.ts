/**
 * Finds the turns (questions with their answers) that may be the reason if a provider refuses a
 * chat's history. A content filter, for example, refuses each request that still has the question
 * which it has refused once.
 *
 * No list of providers' texts is ever complete, so this only suspects. `model/history_fit.ts`
 * repeats a refused request without the suspects, and they stay out only if that has worked.
 *
 * @module
 */

import { isToolUIPart } from "ai";
import type { Omission } from "../model/history_fit.ts";
import { hasCalls } from "./kept_messages.ts";
import { isAnswered, type Turn } from "./turn.ts";

/**
 * Returns what to leave out after a refusal, in the order to try. Each includes the one before it:
 *
 * 1. The turns that were refused since the last answer that has succeeded, except those for which
 *    the app's key may be to blame, as with a 403.
 * 2. Those too.
 * 3. Those refused earlier. That answer may have been stopped before it could store what it had
 *    left out, or it may have used another model.
 * 4. The recent turns that no model has read to their end, as after a stop or an outage.
 * 5. The inputs of the tools in all these turns.
 *
 * It returns nothing unless an answer was refused, so a stop or an outage alone costs no turn.
 *
 * @param turns The newest first.
 */
export function omissionsOf(turns: readonly Turn[]): Omission[] {
  const refused = turns.filter(wasRefused);
  if (refused.length === 0) return [];
  const last = turns.findIndex(hasSucceeded);
  const recent = last < 0 ? turns : turns.slice(0, last + 1);
  const all = turns.filter((turn) => wasRefused(turn) || (recent.includes(turn) && isUnread(turn)));
  const idsOf = (group: Turn[]) => group.flatMap((turn) => [turn.question.id, turn.answer.id]);
  const likeliest = recent.filter((turn) => wasRefused(turn) && turn.withheld !== "nothing");
  const omissions = [likeliest, recent.filter(wasRefused), refused, all]
    .filter(({ length }, index, groups) => length > (groups[index - 1]?.length ?? 0))
    .map((group) => ({ ids: idsOf(group), keepsInputs: true }));
  const hasInputs = all.some(({ answer }) => hasCalls(answer));
  return hasInputs ? [...omissions, { ids: idsOf(all), keepsInputs: false }] : omissions;
}

/** Releases before 0.7.0 have only stored whether a retry of the answer would fail too. */
function wasRefused(turn: Turn): boolean {
  return turn.wasRefused ?? (turn.failure !== undefined && turn.withheld !== "nothing");
}

function hasSucceeded(turn: Turn): boolean {
  return turn.failure === undefined && isAnswered(turn);
}

function isUnread(turn: Turn): boolean {
  return !turn.isAppended &&
    (!hasSucceeded(turn) || turn.answer.parts.slice(-1).some(isToolUIPart));
}
