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

/** How many of the likeliest suspects are tried in all their combinations, which are 15. */
const MAX_COMBINED = 4;
/** How many of the likeliest suspects are tried alone. */
const MAX_SINGLE = 12;

/**
 * Returns what to leave out after a refusal, in the order to try. The suspects are, the likeliest
 * first:
 *
 * 1. The turns that were refused since the last answer that has succeeded, except those for which
 *    the app's key or an outage may be to blame, as with a 403.
 * 2. Those too.
 * 3. The recent turns that no model has read to their end, as after a stop or an outage.
 * 4. Those refused earlier. That answer may have been stopped before it could store what it had
 *    left out, or it may have used another model.
 *
 * A suspect may be harmless, since a usage limit in unknown words looks like a filter. So each set
 * of turns comes before the sets that include it, and the smallest that works wins. There are too
 * many sets to try them all, so the last ones are whole groups. A set with calls of tools is tried
 * with their inputs, and then without.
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
  const latest = recent.filter(wasRefused);
  const likeliest = latest.filter(({ withheld }) => withheld !== "nothing");
  const suspects = [...new Set([likeliest, latest, recent.filter(isUnread), refused].flat())];
  const singles = suspects.slice(MAX_COMBINED, MAX_SINGLE).map((turn) => [turn]);
  const groups = [likeliest, latest, refused, suspects]
    .filter(({ length }, index, all) => length > (all[index - 1]?.length ?? 0))
    .filter((group) => group.some((turn) => suspects.indexOf(turn) >= MAX_COMBINED));
  return [...combinationsOf(suspects), ...singles, ...groups].flatMap((set) => {
    const ids = set.flatMap(({ question, answer }) => [question.id, answer.id]);
    const choices = set.some(({ answer }) => hasCalls(answer)) ? [true, false] : [true];
    return choices.map((keepsInputs) => ({ ids, keepsInputs }));
  });
}

/** Combines the first turns. For a, b and c, it returns a, b, ab, c, ac, bc and abc. */
function combinationsOf(turns: readonly Turn[]): Turn[][] {
  const sets: Turn[][] = [[]];
  for (const turn of turns.slice(0, MAX_COMBINED)) sets.push(...sets.map((set) => [...set, turn]));
  return sets.slice(1);
}

/** Releases before 0.7.0 have only stored whether a retry of the answer would fail too. */
function wasRefused(turn: Turn): boolean {
  return turn.wasRefused ?? (turn.failure !== undefined && turn.withheld !== "nothing");
}

function hasSucceeded(turn: Turn): boolean {
  return turn.failure === undefined && !turn.wasRefused && isAnswered(turn);
}

function isUnread(turn: Turn): boolean {
  return !turn.isAppended &&
    (!hasSucceeded(turn) || turn.answer.parts.slice(-1).some(isToolUIPart));
}
