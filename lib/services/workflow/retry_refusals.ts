/**
 * Words the refusals of a workflow run's `retry`, and their advice. The callers decide when each
 * one applies. A parameter `label` names a run, as in `run "7" of workflow "refund"`.
 *
 * A retry is refused for two kinds of entries. A possible _clean-up_ began after a failure, and may
 * have undone earlier work, as a refund does. A _stale_ entry began after a result that the retry
 * changes, so its count (`"mail#2"`) may now mean another call. An _item_ is all entries with one
 * `key`. The advice rests on these rules for the options of `retry`:
 *
 * - With none, the run goes on at its culprit. A failed item gets fresh attempts too, unless a step
 *   with its key or with none has begun since.
 * - `from` takes an id. That entry runs anew, and so do those that began after its end.
 * - `onlyItem` limits that to the item of `from`, and goes past unfinished clean-ups.
 * - `repeat` takes names, and runs their entries anew. A wait then needs a new event.
 * - `keep` takes names, and keeps their results, which the new calls get by count.
 * - A name in either list no longer counts as a clean-up, in the reopened children too. A name that
 *   ends with `*` stands for all that begin like it.
 * - `force` drops the clean-ups, so finished ones run again. It goes on without the stored steps
 *   that the code leaves out, and applies to a failed child too. It starts a deleted child anew.
 * - A step that runs anew gets a new `stepId`, its idempotency key. An unfinished one with a `key`
 *   may have had its effect, so it keeps its `stepId` unless the retry is forced.
 */

import { PulsingRuntimeError } from "../../base/errors.ts";
import { MAX_RETRY_CHOICES } from "../../base/fixed_limits.ts";
import { wrongState } from "./errors.ts";
import type { Entry } from "./journal/entry.ts";
import { isNamed, keyOf, nameOf } from "./journal/step_keys.ts";

/** The most steps that an error message lists by name. */
const MAX_NAMED_STEPS = 20;

/**
 * The error that refuses a retry without `from`, because a possible clean-up has begun.
 *
 * @param later The possible clean-ups; at least one.
 * @param repeated The finished steps that a forced retry would run again.
 * @param unsure The steps for {@link losesIds}.
 */
export function mayBeUndone(
  label: string,
  { failed, later, repeated }: {
    failed: Entry;
    later: readonly Entry[];
    repeated: readonly string[];
  },
  unsure: readonly Entry[],
): Error {
  const inChild = failed.kind === "child"
    ? `, and is forced for the child "${failed.step}" too`
    : "";
  const why = `step "${later[0]?.step}" has begun after "${failed.step}" failed; it may have ` +
    `undone earlier steps; ${choiceAdvice(later)}; or use retry({ force: true }) without "from", ` +
    "which runs work under a new name or key anew, and otherwise would run " +
    `${runAgain(repeated)}${inChild}${losesIds(unsure)}`;
  return wrongState("retry", label, why);
}

/** The error that refuses a retry from a failure, after which steps have begun and not finished. */
export function mayBeUndoneUnfinished(label: string, later: readonly Entry[]): Error {
  const why = `${listed(later.map(({ step }) => step))} began after a failure, and may have ` +
    `undone earlier steps even without finishing; ${choiceAdvice(later)}`;
  return asksForNames(label, why, later);
}

/** The error that fails a retried run whose code no longer asks for a step that has run. */
export function leftOut(label: string, step: string): Error {
  const why = `step "${step}" has run, and the workflow no longer asks for it before it goes on ` +
    "(if a deploy has changed the steps, put that behind run.version and retry without force); " +
    "it may have undone earlier steps, so check that and use retry({ force: true }), which runs " +
    "work under a new name or key anew, even if it has finished under the old one";
  return wrongState("retry", label, why);
}

/**
 * The error that refuses a retry until the user has decided about its stale entries. Their names
 * are in its `cause`, which reaches other nodes and is stored with the error of a child.
 */
export function needsChoice(
  label: string,
  stale: readonly Entry[],
  renumbered: readonly Entry[],
): Error {
  const why = `${listed(stale.map(({ step }) => step))} began after the point that it goes back ` +
    `to, where only a key says whose result is whose; ${choiceAdvice(stale, renumbered)}`;
  return asksForNames(label, why, stale, renumbered);
}

/** The gateway, the dashboard and the command line read the `cause` with `namesToChoose`. */
function asksForNames(
  label: string,
  why: string,
  entries: readonly Entry[],
  renumbered: readonly Entry[] = [],
): Error {
  const cause = {
    keepOrRepeat: namesOf(entries).slice(0, MAX_RETRY_CHOICES),
    ...(renumbered.length > 0 && { onlyRepeat: namesOf(renumbered).slice(0, MAX_RETRY_CHOICES) }),
  };
  return new PulsingRuntimeError(`Cannot retry ${label}: ${why}`, { kind: "wrong-state", cause });
}

function namesOf(entries: readonly Entry[]): string[] {
  return [...new Set(entries.map(({ step }) => nameOf(step)))];
}

/**
 * Says what to write for entries that need `keep` or `repeat`. A name covers both the stale entries
 * and the clean-ups that have it. So the advice has both conditions, whichever is the reason.
 *
 * @param renumbered Those of the entries that cannot be kept: sleeps and waits without a key, whose
 * counts release 0.7.0 has stored in the wrong order.
 */
export function choiceAdvice(entries: readonly Entry[], renumbered: readonly Entry[] = []): string {
  const onlyRepeat = namesOf(renumbered);
  const free = entries.filter(({ step }) => !isNamed(step, onlyRepeat));
  const forFree = "if no step with one of these names has undone any work, in a child either, " +
    `put each of ${listedNames(free)} into "repeat" to run it anew (a wait then needs a new ` +
    'event), or into "keep" to keep its results, if the retry cannot change which of its ' +
    "calls is which";
  if (renumbered.length === 0) return forFree;
  const forWaits =
    `put ${listedNames(renumbered)} into "repeat" and send those events again with new ids, ` +
    "since release 0.7.0 has counted the waits out of order";
  return free.length === 0 ? forWaits : `${forWaits}; ${forFree}`;
}

/** Lists the names of entries, to be pasted into `keep` or `repeat`. */
function listedNames(entries: readonly Entry[]): string {
  const names = namesOf(entries);
  const more = names.length > MAX_NAMED_STEPS
    ? ` and ${names.length - MAX_NAMED_STEPS} more ("approve:*" stands for all that begin so)`
    : "";
  return JSON.stringify(names.slice(0, MAX_NAMED_STEPS)) + more;
}

/**
 * Returns the advice that is added to a run's error if its retry ran no step, and it failed again.
 * That happens in a batch of steps with keys: a plain retry leaves a failed one alone if a later
 * step may have cleaned up after it.
 */
export function idleRetryAdvice({ step }: Entry, cleanUps: readonly Entry[]): string {
  const forAll = `; or, to repeat all of them, ${choiceAdvice(cleanUps)}`;
  return "the retry ran no step, since a later step may be the clean-up of a failed item; repeat " +
    `one with retry({ from: ${JSON.stringify(step)} })${cleanUps.length > 0 ? forAll : ""}`;
}

/** Lists finished steps for a message that says "would run …". */
export function runAgain(steps: readonly string[]): string {
  return steps.length === 0 ? "no finished step again" : `the finished ${listed(steps)} again`;
}

/** Follows {@link runAgain} with the unfinished clean-ups, which `force` and `onlyItem` go past. */
export function mayHaveUndone(cleanUps: readonly Entry[]): string {
  if (cleanUps.length === 0) return "";
  const steps = listed(cleanUps.map(({ step }) => step));
  return `, and the unfinished ${steps} may have undone earlier steps`;
}

/**
 * Ends a refusal that offers `force` with the unfinished steps that may have had their effect, and
 * would lose their `stepId`.
 */
export function losesIds(unsure: readonly Entry[]): string {
  if (unsure.length === 0) return "";
  const steps = listed(unsure.map(({ step }) => step));
  return `; force gives the unfinished ${steps} a new stepId, which may repeat an effect`;
}

/** Names steps. Of a long list, it names the first ones and counts the rest. */
function listed(steps: readonly string[]): string {
  const names = steps.slice(0, MAX_NAMED_STEPS).map((step) => `"${step}"`).join(", ");
  const more = steps.length > MAX_NAMED_STEPS ? ` and ${steps.length - MAX_NAMED_STEPS} more` : "";
  return `${steps.length === 1 ? "step" : "steps"} ${names}${more}`;
}

/**
 * The error that refuses the retry of a child that was deleted.
 *
 * The message advises retrying a single child only if the parent catches the error. Otherwise the
 * parent would fail with the error of the next deleted child, and that failure would cancel the
 * child that has just started anew.
 * With a `key`, a forced retry `from` the child starts only its item anew.
 *
 * @param step The child's id in its parent.
 */
export function childIsGone(label: string, step: string): Error {
  const gone = 'it was deleted, or its "keepMs" has passed';
  const forAll = "retry({ force: true }) of its parent starts each such child anew, and runs its " +
    `finished steps again; if its parent catches this error, add from: ${JSON.stringify(step)}`;
  const forItem = `if its parent catches this error, retry({ from: ${JSON.stringify(step)}, ` +
    "force: true }) starts only this item anew, and runs its finished steps again; otherwise " +
    "retry({ force: true }) does that for each such child";
  const why = `${gone}; ${keyOf(step) === undefined ? forAll : forItem}`;
  return wrongState("retry the child", label, why);
}

/** The error that refuses a retry under `"latest"` or `"replace"`. `laterId` is JSON. */
export function isOutdated(label: string, laterId: string): Error {
  const why = `the later run ${laterId} has replaced it, and a retry would overwrite that run's ` +
    "work; retry the last run of its key, or start a new one";
  return wrongState("retry", label, why);
}

/** Like {@link isOutdated}, for a run that does not know what has come after it. */
export function mayBeOutdated(label: string): Error {
  const why = 'it has given up its key under "overlap", so it may overwrite the work of a later ' +
    "run; start a new run, or check that and use retry({ force: true }), for a child on its parent";
  return wrongState("retry", label, why);
}
