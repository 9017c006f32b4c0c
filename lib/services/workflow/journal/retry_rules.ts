/**
 * The pure rules for retrying a failed workflow run: which steps get fresh attempts, and which ones
 * stand in the way of the retry.
 *
 * A step that began after a failure may be its clean-up, such as a refund. The one exception is a
 * step with another `key` than the failed one, since that step works on another item of a batch.
 *
 * An _entry_ is a step, sleep, wait or child run in the journal, and the _culprit_ is the one whose
 * failure has ended the run. A retry _forgets_ an entry by dropping it, so that it runs anew. A
 * step with `saves` only saves a result or a _draft_ (a partial result), and so undoes nothing.
 *
 * A _repair_ is a retry from a failed step with a `key` that keeps the later steps of the batch. A
 * repaired child goes on at its own failed step.
 *
 * @module
 */

import type { Entry, History } from "./history.ts";
import { keyOf } from "./step_keys.ts";

/** Whether a step or a child has begun its work. A cancel or an abort may end it before that. */
export function hasBegun({ kind, history, end }: Entry): boolean {
  return kind === "child" ? end?.kind !== "cancelled" : history.length > 0;
}

/** Whether an entry may have undone the work of earlier ones. */
export function mayUndo(entry: Entry): boolean {
  return entry.saves === undefined && hasBegun(entry);
}

/**
 * The steps and children that began after the failure that has ended a run, except those of other
 * items and of items that were repaired since. A forced retry forgets them.
 */
export function cleanUpsOf({ entries, end, repairs }: History): Entry[] {
  const failed = entries.get(end?.culprit ?? "");
  if (failed?.end === undefined) return [];
  const { index } = failed.end;
  const key = keyOf(failed.step);
  const isOfOtherItem = ({ step }: Entry) => key !== undefined && (keyOf(step) ?? key) !== key;
  const later = entries.values().filter((one) => one.begunIndex > index && hasBegun(one));
  const repaired = new Set(
    repairs.filter((one) => one.index > index).map(({ step }) => keyOf(step)),
  );
  return [...later.filter((one) => !isOfOtherItem(one) && !repaired.has(keyOf(one.step)))];
}

/**
 * The failed steps and children that have a `key`, except those after which a step began that may
 * be their clean-up: one with the same key, or with none.
 */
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

/**
 * Of the entries that a retry forgets, returns the ids of those whose finished work would be done
 * again.
 */
export function repeatedOf(forgotten: readonly Entry[]): string[] {
  return forgotten.filter(hasFinishedWork).map(({ step }) => step);
}

/**
 * Whether running an entry again would repeat finished work. Saving a draft does not count. A child
 * counts even if it is not done, since it may have finished steps of its own.
 */
function hasFinishedWork(entry: Entry): boolean {
  if (!hasBegun(entry) || entry.saves === "draft") return false;
  return entry.kind === "child" || entry.end?.kind === "done";
}

/**
 * The entries that a retry from an entry forgets: that one, and those that began after its end. With
 * the wait for an approval goes the step that has asked for it, so that it asks again.
 */
export function forgottenFrom(from: Entry, history: History): Entry[] {
  const endIndex = from.end?.index ?? Infinity;
  const later = [from, ...history.entries.values().filter((one) => one.begunIndex > endIndex)];
  return [...new Set(later.flatMap((one) => [askerOf(one, history) ?? one, one]))];
}

/** Whether an entry is a failed child with a `key`, which only a forced retry starts anew. */
export function isFailedChildItem({ kind, step, end }: Entry): boolean {
  return kind === "child" && end?.kind === "failed" && keyOf(step) !== undefined;
}

/** Whether an entry is a failed child with a `key` that cannot go on, since it was deleted. */
export function isGoneItem(entry: Entry): boolean {
  return entry.isGone && isFailedChildItem(entry);
}

/**
 * The entries that a repair of a failed item forgets: those with its key, except a child that goes
 * on. Returns `undefined` if no other item has finished work since the failure, so that an ordinary
 * retry from the entry will do, or if the item itself has, since that may be its clean-up.
 *
 * Steps without a key count as other items after a child whose failure has not ended the run. The
 * ordinary retry would need `force` for them, and so repeat the child's finished steps.
 */
export function forgottenByRepair(from: Entry, history: History): Entry[] | undefined {
  const key = keyOf(from.step);
  if (key === undefined || from.end?.kind !== "failed") return undefined;
  const later = forgottenFrom(from, history).filter((one) => one !== from);
  const own = later.filter(({ step }) => keyOf(step) === key);
  if (isGoneItem(from)) return [from, ...own];
  const isCaughtChild = from.kind === "child" && from.step !== history.end?.culprit;
  const others = isCaughtChild ? later : later.filter(({ step }) => keyOf(step) !== undefined);
  if (!others.some(hasFinishedWork) || own.some(hasFinishedWork)) return undefined;
  return from.kind === "child" ? own : [from, ...own];
}

/** The finished steps that a retry from an entry would run again, besides that entry. */
export function repeatedAfter(from: Entry, history: History): string[] {
  return repeatedOf(forgottenFrom(from, history).filter((one) => one !== from));
}

/** The ends of the steps and children with a `key` after an index of the journal, the last first. */
export function itemEndsAfter(
  first: number,
  { entries }: History,
): { step: string; index: number }[] {
  const items = entries.values().filter(({ step }) => keyOf(step) !== undefined);
  const ends = items.map(({ step, end }) => ({ step, index: end?.index ?? 0 }));
  return [...ends.filter(({ index }) => index > first)].sort((one, other) =>
    other.index - one.index
  );
}

/** If no entry has ended since the last retry, returns the first item that it has left failed. */
export function itemLeftByIdleRetry({ entries, retryIndex }: History): Entry | undefined {
  if (retryIndex === 0 || entries.values().some(({ end }) => end && end.index > retryIndex)) {
    return undefined;
  }
  return entries.values().find(({ step, end }) =>
    end?.kind === "failed" && keyOf(step) !== undefined
  );
}

/**
 * If the entry waits for the approval of a tool call, returns the step that has asked for it.
 * `durable` puts that step's id into the name of the event.
 */
export function askerOf({ kind, step }: Entry, { start, entries }: History): Entry | undefined {
  if (kind !== "wait" || !step.startsWith(`approval:${start?.uid}`)) return undefined;
  return entries.get(step.slice(step.indexOf("/") + 1, step.lastIndexOf("#")));
}
