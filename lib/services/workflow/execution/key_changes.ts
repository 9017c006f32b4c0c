/**
 * Notices that a deploy has added the option `key` to a step or child, or has removed it. That
 * changes the id, so a replay would run all finished calls of the step again. The sign is that the
 * workflow asks for a new id, and leaves out a recorded one of the same name in the other form.
 *
 * @module
 */

import { type Entry, hasEffects, type History, nameOf } from "../journal/history.ts";
import { keyOf } from "../journal/step_keys.ts";
import type { Replay } from "./replay.ts";
import { isBinding } from "./replay_rules.ts";

/** Compares the new steps of one execution with the recorded ones that it has left out. */
export class KeyChanges {
  /** The ids that the replay had not asked for when it was past its records, by their form. */
  readonly #leftOut: Map<string, string[]>;
  readonly #replay: Replay;

  constructor(history: History, replay: Replay) {
    const ids = replay.unasked().filter((one) => isExpected(one, history)).map(({ step }) => step);
    // A repair has forgotten its item, which may be the only one that is not ahead.
    if (history.retry === "usual") ids.push(...history.repaired.slice(-1));
    this.#leftOut = Map.groupBy(ids, (id) => formOf(nameOf(id), keyOf(id) !== undefined));
    this.#replay = replay;
  }

  /** Returns the recorded ids in whose place the workflow asks for a new one, each only once. */
  replacedBy(id: string): string[] {
    if (this.#leftOut.size === 0) return [];
    const otherForm = formOf(nameOf(id), keyOf(id) === undefined);
    const others = this.#leftOut.get(otherForm) ?? [];
    this.#leftOut.delete(otherForm);
    return others.filter((other) => !this.#replay.hasAsked(other));
  }
}

/** Whether the workflow would have asked for a step or child by now, had its code not changed. */
function isExpected(entry: Entry, history: History): boolean {
  if (!hasEffects(entry)) return false;
  if (isBinding(entry, history)) return true;
  return !entry.isSkipped && !entry.isAhead && !history.cancel && history.retry !== "forced";
}

function formOf(name: string, hasKey: boolean): string {
  return hasKey ? `${name}#=` : `${name}#`;
}
