/**
 * The pure rules for a replay whose code does not ask for all that the journal has recorded.
 *
 * Usually a change of the code has dropped such an entry, and it is skipped. After a retry, it may be
 * a step that only the failed execution has reached, such as a refund in a `catch`.
 *
 * @module
 */

import { type Entry, hasEffects, type History } from "../journal/history.ts";

/** What a workflow has asked for, at a turn in which the journal has no result to give it. */
export interface ReplayProgress {
  /** Whether the workflow has any step, sleep, wait or child pending. */
  readonly hasPending: boolean;
  /** Whether the workflow has asked for a step that would begin now, or for a new child. */
  readonly hasNewWork: boolean;
}

/** When a replay is compared with the journal: it is past its records, returns before that, or fails. */
export type ReplayMoment = "past-records" | "return" | "failure";

/** The circumstances in which a recorded entry was not asked for. */
export interface UnaskedFacts extends Pick<History, "retry" | "cancel"> {
  readonly moment: ReplayMoment;
  /** Whether the entry has a running attempt. */
  readonly hasAttempt: boolean;
}

/** Whether a replay is over. After a retry, recorded steps may still follow a sleep or a wait. */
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
 * - `"skip"`: the entry no longer counts as open, and prevents no retry.
 * - `"forget"`: the entry is dropped, so its step runs anew if the workflow asks for it later.
 * - `"refuse"`: the run fails, since the step may have undone earlier ones.
 */
export function decideUnasked(
  entry: Pick<Entry, "kind" | "end" | "isSkipped">,
  { moment, retry, cancel, hasAttempt }: UnaskedFacts,
): "keep" | "skip" | "forget" | "refuse" {
  if (entry.isSkipped) return "keep";
  // A running attempt is left to finish, since the workflow may still come to its step.
  if (entry.end === undefined) return moment === "past-records" && !hasAttempt ? "skip" : "keep";
  if (!hasEffects(entry)) return "keep";
  if (moment === "failure") return retry === undefined ? "skip" : "keep";
  if (retry === undefined || cancel !== undefined) return "keep";
  return retry === "forced" ? "forget" : "refuse";
}
