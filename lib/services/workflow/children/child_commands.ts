/**
 * The messages between a workflow run and a child run that it has started, and the rule for how the
 * child handles a command of its parent.
 *
 * A command says what the parent wants, not what has changed, so it may be repeated. Before a
 * command starts or restarts a run, that run asks the parent whether the command is still valid. So
 * no late command starts a child twice, even if the first run of the child was deleted meanwhile.
 *
 * Commands, answers and ends travel between nodes, and links are stored, so their fields are fixed.
 *
 * A child's `birth` is the index of the record in the parent's journal that has asked for it. Its
 * `round` is the same at first, and then the index of each retry that asks for the child again.
 *
 * @module
 */

import type { EntityKey } from "../../../actors/actor/entity_context.ts";
import { type DesiredState, isCancel } from "../journal/child_table.ts";
import type { StoredError } from "../journal/journal_records.ts";
import type { Tokens } from "../journal/tokens.ts";
import type { RunAddress, RunState } from "../workflow_types.ts";

/** How long a new parent waits for the clean-up of an earlier parent's cancelled child. */
const CLEAN_UP_MS = 10_000;

/**
 * Identifies one round of one child. A retry of the parent begins a new round; see `Child`. The
 * names of the fields are fixed.
 */
export interface ChildId {
  /** The `uid` in the start record of the parent. */
  readonly uid: string;
  readonly step: string;
  readonly birth: number;
  readonly round: number;
}

/** A parent's command to a child, which is the argument of the remote method `obey`. */
export interface ChildCommand extends ChildId {
  readonly parent: RunAddress;
  /** The state that the parent desires. The name is fixed by the wire. */
  readonly wish: DesiredState;
  /**
   * Whether the parent had cancelled the child before this round. Version 0.3.0 does not send it.
   */
  readonly wasCancelled?: boolean;
  /**
   * After a retry, if the child may have finished steps: when the parent first asked for it, and
   * whether the child has reported such work. Versions up to 0.5.0 neither send nor read it.
   */
  readonly earlier?: { readonly askedAt: number; readonly isCertain: boolean } | undefined;
  /** The child's arguments; left out once the child is known to have started. */
  readonly args: Uint8Array | undefined;
  readonly user: string | undefined;
  readonly traceparent: string | undefined;
}

/**
 * The answer to a command. After `"later"` the parent sends it again. After `"replaceable"` it does
 * so without `earlier`, since the stored run cannot go on, and the child has to start anew.
 */
export type CommandAnswer = "accepted" | "later" | "replaceable" | {
  readonly refusal: StoredError;
  /** Whether the reason is that the child was deleted with its finished steps. */
  readonly isGone?: true;
};

/** A child's report to its parent of how it has ended. */
export interface ChildEnd extends ChildId {
  readonly state: "done" | "failed" | "cancelled";
  readonly value?: Uint8Array | undefined;
  readonly error?: StoredError | undefined;
  readonly tokens?: Tokens | undefined;
}

/** A child's stored link to its parent: the id of the command that the child follows. */
export interface ParentLink extends ChildId {
  /** Whether the parent has received the child's outcome. A new round of the child resets it. */
  readonly isReported: boolean;
}

/** The state of the run that is stored under the child's id. It may be an unrelated run. */
export interface ExistingRun {
  readonly state: RunState;
  readonly link: ParentLink | undefined;
  readonly hasEnded: boolean;
  /** Whether the run has messages to deliver, which a delete would lose. */
  readonly hasUnsent: boolean;
  /** The time since the run's cancel; `undefined` unless it is open and was cancelled. */
  readonly cancelledForMs: number | undefined;
  /** Whether the run has ended as cancelled, and could go on with its finished steps. */
  readonly canContinue: boolean;
}

/**
 * Decides what the run with a child's id does about a new command that the parent has confirmed.
 *
 * - `"start"`: the id is free, and the child starts.
 * - `"adopt"`: the run is that child, and goes on or reports its end again.
 * - `"retry"`: the run is that child, and has failed or continues after the cancel of its parent.
 * - `"replace"`: the run is deleted, and the next copy of the command starts the child.
 * - `"evict"`: the run is a child that the parent has forgotten, and is cancelled first.
 * - `"wait"`: the run still cleans up or has messages, and the parent asks again.
 * - `"refuse"`: the run belongs to somebody else, and the child fails.
 */
export function decideCommand(
  command: ChildCommand,
  { state, link, hasEnded, hasUnsent, cancelledForMs, canContinue }: ExistingRun,
): "start" | "adopt" | "retry" | "replace" | "evict" | "wait" | "refuse" {
  if (state === "not-started") return "start";
  if (link === undefined) return "refuse";
  const isOfParent = link.uid === command.uid;
  if (isOfParent && link.birth === command.birth) {
    if (isCancel(command.wish)) return "adopt";
    if (state === "failed" || (canContinue && command.wasCancelled)) return "retry";
    if (state !== "cancelled" && cancelledForMs === undefined) return "adopt";
  }
  if (hasEnded) return hasUnsent ? "wait" : "replace";
  if (isOfParent) return "evict";
  return (cancelledForMs ?? Infinity) < CLEAN_UP_MS ? "wait" : "refuse";
}

/**
 * Whether a command for a child that is not stored would repeat the child's finished steps without
 * `force`. A failed parent takes no reports, so it may not know how an expired child had ended.
 *
 * A cancel counts too. It would store a blank child, which the next retry would start anew.
 */
export function repeatsDeletedChild(
  { wish, earlier }: Pick<ChildCommand, "wish" | "earlier">,
  { now, keepMs }: { now: number; keepMs: number },
): boolean {
  if (wish === "forceRun" || earlier === undefined) return false;
  return earlier.isCertain || earlier.askedAt + keepMs <= now;
}

/** The id of a child: that of its parent, as an array, and the name of its entry. */
export function childKey(parent: EntityKey, step: string): string[] {
  return typeof parent === "string" ? [parent, step] : [...parent, step];
}

/** Copies only the fields that name a child. */
export function childIdOf({ uid, step, birth, round }: ChildId): ChildId {
  return { uid, step, birth, round };
}
