/**
 * The pure rules for which steps a retry gives fresh attempts, and which ones stand in its way.
 *
 * A step that began after a failure may be its clean-up, such as a refund. The one exception is a
 * step with another key than the failed one, since that step belongs to another item.
 *
 * @module
 */

import type { Entry } from "./history.ts";
import { keyOf } from "./step_keys.ts";

/** Whether a step or a child has begun its work. A cancel or an abort may end it before that. */
export function hasBegun({ kind, history, end }: Entry): boolean {
  return kind === "child" ? end?.kind !== "cancelled" : history.length > 0;
}

/** Whether an entry may have undone the work of earlier ones. */
export function mayUndo(entry: Entry): boolean {
  return entry.saves === undefined && hasBegun(entry);
}

/** The steps and children that began after a failure, except those of other items. */
export function followersOf(failed: Entry, entries: Iterable<Entry>): Entry[] {
  const failedIndex = failed.end?.index ?? Infinity;
  const key = keyOf(failed.step);
  const isOfOtherItem = ({ step }: Entry) => key !== undefined && (keyOf(step) ?? key) !== key;
  return [...entries].filter((one) =>
    one.begunIndex > failedIndex && hasBegun(one) && !isOfOtherItem(one)
  );
}

/** The failed steps and children that have a key, and that no possible clean-up has followed. */
export function failedItems(entries: readonly Entry[]): Entry[] {
  const lastBegun = new Map(
    entries.filter(mayUndo).map((one) => [keyOf(one.step), one.begunIndex]),
  );
  return entries.filter(({ step, end }) => {
    const key = keyOf(step);
    if (key === undefined || end?.kind !== "failed") return false;
    return end.index > Math.max(lastBegun.get(key) ?? 0, lastBegun.get(undefined) ?? 0);
  });
}

/** The ids of those forgotten entries whose finished work would be done again. A draft is no work. */
export function repeatedOf(forgotten: readonly Entry[]): string[] {
  const finished = forgotten.filter((one) => one.end?.kind === "done" && hasBegun(one));
  return finished.filter(({ saves }) => saves !== "draft").map(({ step }) => step);
}
