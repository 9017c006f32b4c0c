/**
 * What a parent and a child tell each other, and what a child does about a command.
 *
 * A command says what the parent wants, not what has changed, so it may be repeated. Before a command
 * starts or restarts a run, that run asks the parent whether it still holds. So no late command starts a
 * child twice, even if the first one was deleted meanwhile.
 *
 * @module
 */

import type { EntityKey } from "../../actor/entity_context.ts";
import { type DesiredState, isCancel } from "../journal/child_table.ts";
import type { StoredError } from "../journal/journal_records.ts";
import type { RunAddress, RunState } from "../workflow_types.ts";

/** How long a new parent waits for the cancelled child of an earlier one to finish its clean-up. */
const CLEAN_UP_MS = 10_000;

/** Names one round of one child. See `Child` for the numbers. */
export interface ChildId {
  /** That of the parent's start. */
  readonly uid: string;
  readonly step: string;
  readonly birth: number;
  readonly round: number;
}

/** From a parent to a child. */
export interface ChildCommand extends ChildId {
  readonly parent: RunAddress;
  readonly wish: DesiredState;
  /** Left out once the child is known to have started. */
  readonly args: Uint8Array | undefined;
  readonly user: string | undefined;
  readonly traceparent: string | undefined;
}

/** The answer to a command. After `"later"` the parent sends it again. */
export type CommandAnswer = "accepted" | "later" | { readonly refusal: StoredError };

/** From a child to its parent. */
export interface ChildEnd extends ChildId {
  readonly state: "done" | "failed" | "cancelled";
  readonly value?: Uint8Array | undefined;
  readonly error?: StoredError | undefined;
}

/** What a child stores about the command that it follows. */
export interface ParentLink extends ChildId {
  /** Whether the parent has the end of this round. */
  readonly isReported: boolean;
}

/** The run that has the id of the child. */
export interface ExistingRun {
  readonly state: RunState;
  readonly link: ParentLink | undefined;
  readonly hasEnded: boolean;
  /** Whether it has messages to deliver, which a delete would lose. */
  readonly hasUnsent: boolean;
  /** `undefined` unless it is open and was cancelled. */
  readonly cancelledForMs: number | undefined;
}

/**
 * What the holder does about a command that its parent has confirmed, and that it does not follow yet.
 *
 * - `"adopt"`: it is that child, and goes on or reports its end again.
 * - `"retry"`: it is that child, and has failed.
 * - `"replace"`: it is deleted, and the next copy of the command starts the child.
 * - `"evict"`: it is a child that the parent has forgotten, and is cancelled first.
 */
export function decideCommand(
  command: ChildCommand,
  { state, link, hasEnded, hasUnsent, cancelledForMs }: ExistingRun,
): "start" | "adopt" | "retry" | "replace" | "evict" | "wait" | "refuse" {
  if (state === "not-started") return "start";
  if (link === undefined) return "refuse";
  const isOfParent = link.uid === command.uid;
  if (isOfParent && link.birth === command.birth) {
    if (isCancel(command.wish)) return "adopt";
    if (state === "failed") return "retry";
    if (state !== "cancelled" && cancelledForMs === undefined) return "adopt";
  }
  if (hasEnded) return hasUnsent ? "wait" : "replace";
  if (isOfParent) return "evict";
  return (cancelledForMs ?? Infinity) < CLEAN_UP_MS ? "wait" : "refuse";
}

/** The id of a child: that of its parent, as an array, and the name of its entry. */
export function childKey(parent: EntityKey, step: string): string[] {
  return typeof parent === "string" ? [parent, step] : [...parent, step];
}

/** Only the fields that name the child. */
export function childIdOf({ uid, step, birth, round }: ChildId): ChildId {
  return { uid, step, birth, round };
}
