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
    const ids = expectedOf(replay.unasked(), history).map(({ step }) => step);
    this.#leftOut = Map.groupBy(ids, formOf);
    this.#replay = replay;
  }

  /** Returns the recorded ids in whose place the workflow asks for a new one, each only once. */
  replacedBy(id: string): string[] {
    if (this.#leftOut.size === 0) return [];
    const otherForm = otherFormOf(id);
    const others = this.#leftOut.get(otherForm) ?? [];
    this.#leftOut.delete(otherForm);
    return others.filter((other) => !this.#replay.hasAsked(other));
  }
}

/**
 * The steps and children that the workflow would ask for, had its code not changed. A skipped one
 * counts until the run has gone on with the other form, as it does after `force`. One that is ahead
 * of a retried item counts unless the run uses the name in both forms.
 */
function expectedOf(unasked: readonly Entry[], history: History): Entry[] {
  if (unasked.length === 0) return [];
  const lastBegun = new Map(
    history.entries.values().map((one) => [formOf(one.step), one.begunIndex]),
  );
  return unasked.filter(hasEffects).filter((entry) => {
    if (isBinding(entry, history)) return true;
    if (history.cancel !== undefined || history.retry === "forced") return false;
    const otherIndex = lastBegun.get(otherFormOf(entry.step));
    if (otherIndex === undefined) return true;
    return !entry.isAhead && (!entry.isSkipped || otherIndex < entry.begunIndex);
  });
}

/** Whether two ids have the same name, and only one of them has a key. */
export function differInKeyUse(one: string, other: string): boolean {
  return formOf(one) === otherFormOf(other);
}

/** The name in an id, and whether it has a key. */
function formOf(id: string): string {
  return nameOf(id) + (keyOf(id) === undefined ? "#" : "#=");
}

function otherFormOf(id: string): string {
  return nameOf(id) + (keyOf(id) === undefined ? "#=" : "#");
}
