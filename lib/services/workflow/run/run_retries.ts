/**
 * Implements `retry` of a workflow run that has ended, with or without the option `from`. It checks
 * that the retry is safe by the rules in `journal/retry_rules.ts`, and appends the records that
 * reopen the run: a `forgotten` record for each step that has to run anew, and then a `retry`
 * record. The workflow is then called again, and the steps that were kept return their recorded
 * results. The `retry` record gives the failed step fresh attempts; see `#retry` in
 * `journal/history.ts`.
 *
 * A retry needs `force` if it could do harm. For example, `ship` has failed and a `catch` has run
 * `refund`: going on at `ship` would send goods that are no longer paid for. A retry `from` an
 * earlier step needs `force` if it would run other finished steps again.
 *
 * Like those of `run_changes.ts`, these functions work in memory. `RunLoader.change` loads the run
 * before it calls one of them, and continues and stores the run afterwards.
 *
 * @module
 */

import { needsRelease } from "../../../base/releases.ts";
import { childIsGone, mayBeUndone, runAgain, wrongState } from "../errors.ts";
import type { Entry, History } from "../journal/history.ts";
import {
  admitFormat3,
  RUN_VERSION_SINCE_0_3,
  RUN_VERSION_SINCE_0_6,
} from "../journal/journal_format.ts";
import {
  askerOf,
  cleanUpsOf,
  forgottenByRepair,
  forgottenFrom,
  isFailedChildItem,
  isGoneItem,
  repeatedAfter,
  repeatedOf,
} from "../journal/retry_rules.ts";
import type { RunEnvironment } from "../run_environment.ts";
import { TroubledRuns } from "../troubled_runs.ts";
import type { LoadedRun } from "./loaded_run.ts";
import { type Change, type ForceMode, RESUME } from "./run_changes.ts";
import type { RunSummary } from "./run_fields.ts";
import { shrinksArguments } from "./stored_arguments.ts";

/** The name of `retry({ from })` in error messages. */
export const RETRY_FROM = 'the option "from" of retry';

/**
 * Reopens a failed run or a cancelled child. Unless the retry is forced, it throws if a step began
 * after the failure, and so may have undone earlier work. A step that only saves a result or a
 * draft (a partial result) undoes nothing. Such steps come from `lib/ai`, and have the field
 * `saves`. The `lastDrafts`, which were saved because of this failure, are dropped so that they can
 * save the next draft.
 */
export function retryRun(run: LoadedRun, mode: ForceMode): Change {
  const { label, entity } = run.env;
  const { journal } = run;
  const { entries, end, lastDrafts } = journal.history;
  const failed = entries.get(end?.culprit ?? "");
  // The steps and children that began after the failure of the `culprit`, which has ended the run.
  const cleanUps = cleanUpsOf(journal.history);
  const canForget = mode === "forced" || entity.hosts.allHave("0.3.0");
  const later = cleanUps.find(({ saves }) => !canForget || saves === undefined);
  if (mode === "usual" && failed !== undefined && later !== undefined) {
    throw mayBeUndone(label, { failed, later: later.step, repeated: repeatedOf(cleanUps) });
  }
  // If the workflow has thrown because of a finished step's result, the later steps that saved that
  // result are outdated, and have to run again.
  const outdated = mode === "forced" || failed?.end?.kind === "done" ? cleanUps : [];
  const forgotten = new Set(canForget ? [...outdated.map(({ step }) => step), ...lastDrafts] : []);
  // Version 0.2.0 would treat forgotten steps as done.
  if (mode === "forced" || forgotten.size > 0) entity.raiseVersion(RUN_VERSION_SINCE_0_3);
  for (const step of forgotten) journal.add({ kind: "forgotten", step });
  // A failing workflow may abort its other steps and waits, as in a `finally`. The retry undoes the
  // aborts from the journal index `abortIndex` on.
  const abortIndex = entity.hosts.allHave("0.4.0") ? end?.abortIndex : undefined;
  journal.add({
    kind: "retry",
    ...(mode === "forced" && { isForced: true }),
    ...(abortIndex !== undefined && { abortIndex }),
  });
  return resumed(run);
}

/**
 * Returns the reason why `retry({ from })` is refused for any step; `undefined` if there is none.
 */
export function obstacleToRetryFrom(
  env: RunEnvironment,
  { state, parent, link }: RunSummary,
): string | undefined {
  if (state !== "failed" && state !== "done") return `it is "${state}", not "failed" or "done"`;
  // A child is always refused, even if its parent has not confirmed the report of its end. The
  // parent may have the outcome all the same, and have acted on it. Or the parent has ended and
  // ignores the report, and then its cancel may still be on its way to the child.
  if (parent !== undefined) {
    return `it is a child whose parent has its outcome, retry the parent from "${link?.step}"`;
  }
  if (state === "done" && shrinksArguments(env)) {
    return "it is a finished answer of a chat and has dropped its history, regenerate the answer";
  }
  return undefined;
}

/**
 * Reopens a failed or done run at one of its entries: a step, sleep, wait or child. Throws if other
 * finished steps would run again, unless the retry is forced. A retry from a failed child with a
 * `key` that has been deleted needs `force` too.
 */
export function retryRunFrom(run: LoadedRun, step: string, mode: ForceMode): Change {
  const { journal, env: { label } } = run;
  const { history } = journal;
  const from = history.entries.get(step);
  if (from === undefined) {
    throw wrongState("retry", label, `it has no step "${step}", use an id that status() shows`);
  }
  // An item is a step or child with a `key`, and a gone one is a failed child that was deleted. A
  // repair runs one failed item again, and keeps the results of the other items.
  if (mode === "usual" && isGoneItem(from)) throw childIsGone(`"${step}" of ${label}`, step);
  const ofItem = mode === "usual" || isGoneItem(from)
    ? forgottenByRepair(from, history)
    : undefined;
  if (ofItem !== undefined) return repairItem(run, from, ofItem);
  const repeated = repeatedAfter(from, history);
  // Without `force`, a failed child with a `key` is not started anew. It goes on at its own failed
  // step.
  const childGoesOn = mode === "usual" && isFailedChildItem(from);
  if (mode === "usual" && repeated.length > 0) {
    const ofChild = childGoesOn ? ", which also runs the finished steps of that child again" : "";
    const advice = `check that and add force: true${ofChild}`;
    const why = `going on from "${step}" would run ${runAgain(repeated)}; ${advice}`;
    throw wrongState("retry", label, why);
  }
  if (childGoesOn) admitRepair(run, from);
  else admitFormat3(run, RETRY_FROM);
  const culprit = culpritBeside(from, history);
  const abortIndex = from.end?.index ?? history.length;
  const drafts = history.lastDrafts.flatMap((draft) => history.entries.get(draft) ?? []);
  const forgotten = new Set([...forgottenFrom(from, history), ...drafts]);
  // `rewound` marks the record as a `retry({ from })`, and names a failed step to reopen as well.
  const rewound = culprit === undefined || forgotten.has(culprit) ? {} : { culprit: culprit.step };
  if (childGoesOn) forgotten.delete(from);
  // Adding a record changes the history that `forgetting` reads, so all are made first.
  const records = [...forgotten].map((entry) => forgetting(entry, history));
  for (const record of records) journal.add(record);
  journal.add({ kind: "retry", abortIndex, rewound, ...(childGoesOn && { repaired: step }) });
  return resumed(run);
}

/**
 * Retries one failed item of a batch, which is a step or child with a `key`. All other items stay
 * as they have ended.
 *
 * @param ofItem The entries of that item that have to run anew.
 */
function repairItem(run: LoadedRun, from: Entry, ofItem: readonly Entry[]): Change {
  const { journal } = run;
  const { lastDrafts, length } = journal.history;
  admitRepair(run, from);
  const abortIndex = from.end?.index ?? length;
  const forgotten = new Set([...ofItem.map(({ step }) => step), ...lastDrafts]);
  for (const step of forgotten) journal.add({ kind: "forgotten", step });
  journal.add({ kind: "retry", abortIndex, rewound: {}, repaired: from.step });
  return resumed(run);
}

/**
 * Marks the run as having a repair, so that releases before 0.6.0 refuse to load it; see
 * `journal/journal_format.ts`. Throws if a node that hosts the workflow is that old.
 */
function admitRepair({ env: { entity, label } }: LoadedRun, { step }: Entry): void {
  if (!entity.hosts.allHave("0.6.0")) {
    throw needsRelease("0.6.0", `retry only the item "${step}" of ${label}`);
  }
  entity.raiseVersion(RUN_VERSION_SINCE_0_6);
}

/**
 * Returns the step that has failed the run, so that a retry from another entry reopens it too.
 * Returns `undefined` if that step had failed before `from` began, since `from` may then have
 * undone its work.
 */
function culpritBeside(from: Entry, { entries, end }: History): Entry | undefined {
  const failed = entries.get(end?.culprit ?? "");
  return failed?.end !== undefined && failed.end.index > from.begunIndex ? failed : undefined;
}

/**
 * Makes the record that drops an entry. A finished `waitFor` puts its event back, so that the
 * repeated wait gets it again. The exception is a user's approval of a model's tool call
 * (`lib/ai`). That is asked for again under a new id, so no wait would take the old event.
 */
function forgetting(entry: Entry, history: History) {
  const hasEvent = entry.kind === "wait" && entry.end?.kind === "done";
  const returnsEvent = hasEvent && askerOf(entry, history) === undefined;
  return { kind: "forgotten", step: entry.step, ...(returnsEvent && { returnsEvent }) } as const;
}

function resumed({ env }: LoadedRun): Change {
  env.services.service(TroubledRuns).delete("failed", env);
  return RESUME;
}
