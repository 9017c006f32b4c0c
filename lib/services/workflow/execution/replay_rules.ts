/**
 * The pure rules for replaying a workflow whose code does not ask for all the steps, sleeps, waits
 * and child runs (the "entries") that the run's journal has recorded. `ReplayGate` and `Replay` act
 * on them.
 *
 * {@link firstMissed} says whether that pauses the run. If not, {@link decideUnasked} says what
 * becomes of each such entry. Usually a change of the code has dropped the entry, and it is
 * skipped. After a retry, the entry may be a step that only the failed execution has reached, such
 * as a refund in a `catch`. The run then fails again unless the retry is forced, since it must not
 * ship an order that it has refunded.
 *
 * @module
 */

import { isPulsingError } from "../../../base/errors.ts";
import { type Entry, hasEffects, type History } from "../journal/history.ts";

/** What a workflow has asked for, at a moment when the journal has no result left to give it. */
export interface ReplayProgress {
  /** Whether the workflow has any step, sleep, wait or child pending. */
  readonly hasPending: boolean;
  /** Whether the workflow has asked for a step that would begin now, or for a new child. */
  readonly hasNewWork: boolean;
}

/**
 * The moment at which a replay is compared with the journal: when the workflow goes beyond what the
 * journal has recorded, when it returns before that, or when the run fails.
 */
export type ReplayMoment = "past-records" | "return" | "failure";

/**
 * The circumstances in which a recorded entry was not asked for. `retry` is set from a retry of the
 * failed run until new work begins, and is `"forced"` after `retry({ force: true })`. `cancel` is
 * set if the run is cancelled.
 */
export interface UnaskedFacts extends Pick<History, "retry" | "cancel"> {
  readonly moment: ReplayMoment;
  /** Whether the entry has a running attempt. */
  readonly hasAttempt: boolean;
}

/**
 * The state of a replay when `ReplayGate` checks it: the workflow has thrown, has returned, or
 * needs something that is not recorded. The lists have only entries that pass {@link isBinding}.
 */
export interface ReplayStop<Recorded> {
  /** Whether the workflow declares the option `version`. */
  readonly hasVersion: boolean;
  /** The workflow's error; `undefined` if the workflow has returned or needs something new. */
  readonly failure: { readonly error: unknown } | undefined;
  /** The recorded entries that the workflow has not asked for. */
  readonly unasked: readonly Recorded[];
  /** The recorded entries that the workflow has asked for after its last result. */
  readonly justAsked: readonly Recorded[];
  /** The index of the record with the last result that the workflow has received. */
  readonly settledIndex: number;
}

/**
 * Whether unchanged code is certain to ask for an entry in each replay.
 *
 * That is not so for an entry from before the last retry: a retry undoes a failure, and the
 * workflow may then go another way. Nor is it so for an entry from after a cancel, when branches
 * can begin entries although the workflow's function has ended. Nor for one that an earlier replay
 * has left out (`isSkipped`). The indexes are positions in the journal, and `begunIndex` is where
 * the entry began.
 */
export function isBinding(
  { isSkipped, begunIndex }: Pick<Entry, "isSkipped" | "begunIndex">,
  { retryIndex, cancelled }: Pick<History, "retryIndex" | "cancelled">,
): boolean {
  return !isSkipped && begunIndex > retryIndex && begunIndex < (cancelled?.index ?? Infinity);
}

/**
 * Returns the entry for which a run pauses; `undefined` if the replay may go on or end.
 *
 * A workflow with a `version` pauses for any entry that it has left out. Any workflow pauses if it
 * throws at a place where the journal shows that it once went on, except that a workflow without a
 * `version` may fail there with an error of the kind `"business"`, which user code throws on
 * purpose.
 */
export function firstMissed<Recorded extends Pick<Entry, "begunIndex">>(
  { hasVersion, failure, unasked, justAsked, settledIndex }: ReplayStop<Recorded>,
): Recorded | undefined {
  if (hasVersion && unasked.length > 0) return unasked[0];
  if (failure === undefined) return undefined;
  if (!hasVersion && isPulsingError(failure.error, "business")) return undefined;
  // An entry that began before the last result may be a step that an earlier deploy has removed.
  return [...unasked, ...justAsked].find(({ begunIndex }) => begunIndex > settledIndex);
}

/**
 * Whether a replay is over. Usually it is as soon as the workflow waits for something that has no
 * recorded result. But a retry may have reopened a sleep or a wait that recorded steps follow. So
 * after a retry, only a new step or child ends the replay.
 */
export function isPastRecords(
  { retry }: Pick<History, "retry">,
  progress: ReplayProgress,
): boolean {
  return retry === undefined ? progress.hasPending : progress.hasNewWork;
}

/**
 * Decides about a recorded entry that the replay has not asked for.
 *
 * - `"keep"`: the entry stays as it is.
 * - `"skip"`: the entry stays in the journal, but later replays do not expect it. It no longer
 *   counts as open, and is never refused.
 * - `"forget"`: the entry is dropped, so its step runs anew if the workflow asks for it later.
 * - `"refuse"`: the run fails, since the step may have undone earlier ones.
 */
export function decideUnasked(
  entry: Pick<Entry, "kind" | "end" | "isSkipped" | "isAhead" | "saves">,
  { moment, retry, cancel, hasAttempt }: UnaskedFacts,
): "keep" | "skip" | "forget" | "refuse" {
  // `isSkipped`: an earlier replay has left the entry out already. `isAhead`: it began after a
  // failed step that is being retried, so the workflow may reach it later.
  if (entry.isSkipped || entry.isAhead) return "keep";
  // A running attempt is left to finish, since the workflow may still come to its step.
  if (entry.end === undefined) return moment === "past-records" && !hasAttempt ? "skip" : "keep";
  if (!hasEffects(entry)) return "keep";
  // From here on, the entry is a step or child that has ended. Without a retry, it is taken for one
  // that new code has dropped. Skipping it at a failure keeps the next retry from refusing it.
  if (moment === "failure") return retry === undefined ? "skip" : "keep";
  if (retry === undefined || cancel !== undefined) return "keep";
  if (retry !== "forced") return "refuse";
  // A forced retry has already forgotten the steps that began after the failure. The other steps
  // keep their results, since new code may still ask for them. But a step that has saved a draft
  // (the partial result after the failure) has to run again.
  return entry.saves === "draft" ? "forget" : "skip";
}
