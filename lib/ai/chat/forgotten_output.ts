/**
 * Removes from an answer's stored output what a retry from an earlier step has forgotten.
 *
 * A client can take back only what follows its last `start-step`, so it must never get the rest.
 * Output that it can take back stays: a continuing client has counted the rounds in it.
 *
 * @module
 */

import { propertiesOf } from "../../base/properties.ts";
import type { OutputEvent } from "../../services/workflow/workflow_types.ts";

export function withoutForgotten(events: readonly OutputEvent[]): OutputEvent[] {
  const end = endOfForgetting(events);
  const voided = new Set<string>();
  const kept = events.slice(0, end).toReversed().filter(({ kind, step }) => {
    if (kind === "retry") voided.add(step);
    return !voided.has(step);
  });
  return [...kept.toReversed(), ...events.slice(end)];
}

/** Returns the end of the last series of retries that reaches behind a `start-step`, or 0. */
function endOfForgetting(events: readonly OutputEvent[]): number {
  /** The number of rounds after the first item of each step's latest attempt. */
  const rounds = new Map<string, number>();
  let roundCount = 0;
  let end = 0;
  for (const [index, event] of events.entries()) {
    if (event.kind === "item" && !rounds.has(event.step)) {
      if (propertiesOf(event.value)["type"] === "start-step") roundCount++;
      rounds.set(event.step, roundCount);
    }
    if (event.kind !== "retry") continue;
    const isBehind = (rounds.get(event.step) ?? roundCount) < roundCount;
    if (isBehind || (end > 0 && end === index)) end = index + 1;
    rounds.delete(event.step);
  }
  return end;
}
