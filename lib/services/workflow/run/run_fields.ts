/**
 * Defines what is stored of a workflow run. Each run is an entity with three stored fields: a small
 * summary in `state`, the `journal` of its steps and events, and its output in `emitted`. This file
 * has their types, and functions that answer questions from the summary alone, such as whether the
 * run has ended.
 */

import type { StoredList } from "../../entity/stored_collections.ts";
import { listedStart } from "../../entity/workflow_support.ts";
import type { DeletionCause, ParentLink } from "../children/child_commands.ts";
import { wrongState } from "../errors.ts";
import type { Digest } from "../journal/digest.ts";
import type { History } from "../journal/journal.ts";
import type {
  JournalRecord,
  PackedOutput,
  RetryChoices,
  StoredOutput,
} from "../journal/journal_records.ts";
import type { StoredRunSlot } from "../limits/tickets.ts";
import type { ExactId } from "../messages/run_calls.ts";
import type { RunAddress, RunEnd, RunPause, RunState } from "../workflow_types.ts";
import type { StoredLease } from "./lease.ts";

/** The name of a run's timer and of the method that it calls. Both are stored, so it is fixed. */
export const TIMER = "wake";

/** How much of an error's message the summary has. */
const MAX_ERROR_LENGTH = 256;

/**
 * The `state` of the entity: the facts about a run that can be read without waking it. The names of
 * its fields are stored, and so are fixed.
 *
 * Fields are set to `undefined` and not deleted. After a `delete`, V8 compiles the entity's check
 * for changed state again and again, which costs 6 % of a short step.
 */
export interface RunSummary {
  state: RunState;
  startedAt?: number;
  endedAt?: number | undefined;
  /** The expiring claim of the node that is working on the run, while it works; see `lease.ts`. */
  lease?: StoredLease | undefined;
  /**
   * Set while the run is paused, because its code does not fit its journal. Read it with
   * {@link pauseOf}.
   */
  paused?: StoredPause | undefined;
  /**
   * Whether the run has continued from a pause, and has not failed since. `retry` then succeeds
   * without effect, since the run may have continued just before that call.
   */
  hasContinued?: true | undefined;
  /**
   * A short summary of the journal for `status`, as of the last time that the run stopped working.
   * It may be out of date.
   */
  digest?: Digest | undefined;
  /** The run that has started this one as its child. */
  parent?: RunAddress & ExactId;
  /** The parent's command that this child follows, and whether the parent has its outcome. */
  link?: ParentLink;
  /**
   * The run's latest request for a slot. It is set if the workflow had the option `concurrency`
   * when the run started.
   */
  slot?: StoredRunSlot;
  /** The priority with which the run has started; absent for 0. */
  priority?: number;
  /** Why a failed run has failed, for listings. A failure before 0.8.0 lacks the field. */
  failure?: StoredFailure | undefined;
  /**
   * The concurrency keys that the ancestors of a child keep under an `overlap`, each as
   * `<workflow>/<key>`; absent if there are none.
   */
  ancestorKeys?: readonly string[];
  /** The ends for which the workflow of `onEnd` may not have started; see `end_notices.ts`. */
  unsentEnds?: readonly EndNotice[] | undefined;
  /** The run whose end has started this one through `onEnd`. */
  hookOf?: RunAddress;
  /**
   * In a hook's run, until it is retried: the workflows whose ends have led to it with no child
   * between, in order.
   */
  hookChain?: readonly string[] | undefined;
  /**
   * How many hooks have led to this run, including itself. A child has the number of its parent.
   */
  hookDepth?: number;
  /**
   * Whether the run has undelivered messages for its parent, its children, its `onEnd` or the
   * concurrency limiter. The run is not deleted before they arrive.
   */
  hasUnsent?: true | undefined;
  /**
   * Whether the run has children that expire with it. A run that has ended before 0.8.0 lacks the
   * field, so its children stay, as they did then.
   */
  hasChildren?: true;
  /** Set once the run is being deleted; see `run_deletion.ts`. */
  deletion?: {
    readonly cause: DeletionCause;
    /** When the timer goes on with it, if the run has ended and has delivered its messages. */
    readonly at: number;
    /** The cause with which the children are deleted. They get no other message from then on. */
    readonly passedOn?: DeletionCause | undefined;
  };
  /**
   * Set after a `continueWith`. It has the number of the current round, and the index of its first
   * record in the journal.
   */
  round?: { readonly number: number; readonly firstIndex: number };
}

/** An end whose hook may not have started. It is stored, so its fields are fixed. */
export interface EndNotice extends Omit<RunEnd, keyof RunAddress> {
  /** The name of the hook's workflow. */
  readonly hook: string;
  /** The last part of the id of the hook's run. */
  readonly part: string;
}

/**
 * The stored pause of a run whose code does not fit its journal. With `isForced`, the next replay
 * skips the recorded steps and waits that do not fit.
 */
export interface StoredPause extends RunPause {
  readonly isForced?: true;
}

/** The beginning of the message of a run's error, and the step or child that has caused it. */
export interface StoredFailure {
  readonly error: string;
  readonly failedStep?: string;
}

/** The stored fields of a run: its summary, its journal and its output. */
export interface RunFields {
  readonly state: RunSummary;
  readonly journal: StoredList<JournalRecord>;
  readonly emitted: StoredList<StoredOutput | PackedOutput>;
}

/** The argument of the remote method `changeIf`. */
export interface ConditionalChange extends RetryChoices {
  readonly verb: "retry" | "cancel" | "delete";
  readonly force: boolean;
  readonly condition: RunCondition;
}

/**
 * What a run must still meet. A bulk call lists its runs first and changes them later, so each run
 * checks that it still is as it was listed.
 */
interface RunCondition {
  /** The run's start time when it was listed. A later run with the same id has another one. */
  readonly startedAt: number;
  /** The listed end, if any. A run that was retried since has another end, or none. */
  readonly endedAt: number | undefined;
  readonly states: readonly RunState[];
  /**
   * Whether a run in the state `"waiting"` matches only if it is paused, because its code does not
   * fit its journal; see `pause.ts`.
   */
  readonly mustBePaused: boolean;
  readonly mustNotBePaused: boolean;
}

/** The index of the first stored record of a run's journal. It is 0 until a `continueWith`. */
export function firstIndexOf({ round }: RunSummary): number {
  return round?.firstIndex ?? 0;
}

/**
 * After a `continueWith`, deletes the journal's records of the previous round. Call it in the write
 * that stores the first records of the new round.
 */
export function dropEarlierRounds({ state, journal }: RunFields, history: History): void {
  const { round: number, firstIndex } = history;
  if (firstIndex === firstIndexOf(state)) return;
  state.round = { number, firstIndex };
  journal.deleteBefore(firstIndex);
}

/** Why a run has failed; `undefined` if it has not. */
export function failureOf(end: History["end"]): StoredFailure | undefined {
  if (end?.state !== "failed") return undefined;
  const { error: { message = "" } = {}, culprit } = end;
  const isLong = message.length > MAX_ERROR_LENGTH;
  const error = isLong ? `${message.slice(0, MAX_ERROR_LENGTH - 1)}…`.toWellFormed() : message;
  return { error, ...(culprit !== undefined && { failedStep: culprit }) };
}

export function hasEnded({ state }: RunSummary): boolean {
  return state === "done" || state === "failed" || state === "cancelled";
}

/**
 * Whether a run has ended, and a plain `retry` cannot reopen it. A cancelled child does not count,
 * since its parent may retry it.
 *
 * A chat's run drops most of its arguments at this point (`stored_arguments.ts`). A done run counts
 * although `retry({ from })` can reopen it, since a chat's run refuses such a retry.
 */
export function hasEndedForGood({ state, parent }: RunSummary): boolean {
  return state === "done" || (state === "cancelled" && parent === undefined);
}

/** Whether a run has started and has not ended. */
export function isOpen(summary: RunSummary): boolean {
  return summary.state !== "not-started" && !hasEnded(summary);
}

/**
 * The pause of a run, if any. The field `paused` counts only while the run is waiting, because it
 * is still stored in a run that release 0.3.0 has continued.
 */
export function pauseOf({ state, paused }: RunSummary): RunPause | undefined {
  return state === "waiting" && paused ? { at: paused.at, error: paused.error } : undefined;
}

/**
 * Refuses a call to a run that has not started, with the kind `"wrong-state"`. For a retry, a run
 * that is being deleted is gone already, since its children may be.
 */
export function checkStarted(summary: RunSummary, call: { verb: string; label: string }): void {
  const isGone = call.verb === "retry" && summary.deletion !== undefined && hasEnded(summary);
  if (summary.state !== "not-started" && !isGone) return;
  const why = "it has not been started or was deleted, await start() first";
  throw wrongState(call.verb, call.label, why);
}

/** Whether a run has its concurrency key. It may keep that after its end, for a retry. */
export function hasKey({ slot }: RunSummary): boolean {
  return slot?.claim?.phase === "held";
}

export function meetsCondition(run: RunSummary, condition: RunCondition): boolean {
  const { startedAt = NaN, endedAt } = run;
  // The run may have been listed before or after its end.
  if (![startedAt, listedStart(startedAt, endedAt)].includes(condition.startedAt)) return false;
  if (condition.endedAt !== undefined && run.endedAt !== condition.endedAt) return false;
  if (condition.mustBePaused && run.state === "waiting" && !pauseOf(run)) return false;
  if (condition.mustNotBePaused && pauseOf(run)) return false;
  return condition.states.includes(run.state);
}
