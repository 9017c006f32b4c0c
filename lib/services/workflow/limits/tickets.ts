/**
 * The messages and calls between a workflow run and its concurrency limiter.
 *
 * A run creates a new ticket each time that it needs a slot. It works only after it has stored the
 * grant of that ticket, and gives the ticket back only after it has stored that it has stopped. The
 * limiter counts a slot from before the grant until after the return.
 *
 * So a late or repeated message can waste a slot for a moment, but never exceeds a limit. For
 * example, a late copy of an old request makes the limiter grant that ticket again. The run no
 * longer waits for the ticket and declines the grant, which frees the slot.
 *
 * With an `overlap` other than `"allow"`, a run also needs its concurrency key, and keeps it until
 * it ends. A _claim_ is its request for the key. The claim travels with the run's tickets, and the
 * first grant brings both the key and a slot; see `key_lines.ts`.
 */

import { callInBatch, callRun, type ExactId } from "../messages/run_calls.ts";
import { SLOTS_KEY } from "../../entity/key.ts";
import type { RunEnvironment } from "../run_environment.ts";

/** What a new run does while another one has its key. */
export type Overlap = "wait" | "skip" | "latest" | "replace";

/** One request of one run for a slot. Tickets are stored, so their fields are fixed. */
export interface RunTicket extends ExactId {
  /** The random id of the run's start. A later run with the same `id` has another one. */
  readonly uid: string;
  /** Counts the tickets of the run from 1. */
  readonly number: number;
  /** The run's concurrency key, as `concurrency.key` has returned it. */
  readonly key: string;
  /** The run's priority, which is the same in all of its tickets; absent for 0. */
  readonly priority?: number;
  /** The wall time at which the run has started. */
  readonly startedAt: number;
  /** The wall time at which the run has created this ticket. */
  readonly since: number;
  /** The number of the ticket with which the run has asked for its key; absent if it needs none. */
  readonly claim?: number;
  /** Only the first ticket has it, so a run that is retried waits, whatever the option says. */
  readonly overlap?: Overlap;
  /** In the limiter's message that a later run replaces this one: that run's ticket. */
  readonly replacedBy?: RunTicket;
}

/** A run's message to the limiter. Both kinds also return the run's previous ticket. */
export interface RunTicketChange {
  readonly kind: "request" | "return";
  readonly ticket: RunTicket;
  /** Whether a return also ends the ticket's claim. */
  readonly isOver?: true;
}

/** The latest ticket of a run and its phase, as the run stores them. */
export interface StoredRunSlot extends Pick<RunTicket, "key" | "number" | "since"> {
  readonly phase: "queued" | "held" | "free";
  /** Whether the limiter knows of this phase. The name is stored, and so is fixed. */
  readonly isTold: boolean;
  /** The run's latest claim; absent if the run was started without an `overlap`. */
  readonly claim?: StoredClaim;
}

/** A run's request for its key, as the run stores it. */
export interface StoredClaim extends Pick<StoredRunSlot, "number" | "phase"> {
  /** The value with which the run has started. */
  readonly overlap: Overlap;
  /** Whether the retry of a parent has started this child anew. It then replaces nobody. */
  readonly isRetry?: true;
  /** The id of the later run to which this one has lost its key, as JSON. */
  readonly replacedBy?: string;
}

/** The node that calls, and the workflow whose runs or limiter it calls. */
export type Caller = Pick<RunEnvironment, "services" | "workflow">;

/**
 * Whether runs with this value replace earlier ones of their key, and are replaced by later ones.
 */
export function isReplacing(overlap: Overlap | undefined): boolean {
  return overlap === "latest" || overlap === "replace";
}

/**
 * Whether the holder of a key may have ended and kept it for a retry. Only a run's first ticket
 * says so. A later one becomes a holder if the limiter has lost the first, as by a restore.
 */
export function mayKeepKey({ overlap, claim, number }: RunTicket): boolean {
  return isReplacing(overlap) || (claim === 1 && number > 1);
}

/** Returns a name that is unique among the tickets of a workflow. */
export function nameOfTicket({ uid, number }: Pick<RunTicket, "uid" | "number">): string {
  return `${uid}/${number}`;
}

/**
 * Sends the limiter a change, and resolves once it is stored. The answer is the number of queued
 * runs, or 0 if the ticket has a slot. A request with `"skip"` whose key is taken gets the ticket
 * of the holder instead. If the call fails, it rejects, and the caller has to repeat the change.
 */
export function sendChange(from: Caller, argument: RunTicketChange): Promise<number | RunTicket> {
  const to = { workflow: from.workflow, id: SLOTS_KEY };
  return callInBatch(from.services, { to, method: "changeTickets", argument });
}

/**
 * Asks a run whether it still has the claim of a ticket. If not, ends that claim at the limiter.
 *
 * A run sends a claim only after storing it, and never takes up one that it has given up. So a "no"
 * is final, and a "yes" shows that the ticket is no late copy.
 */
export async function confirmClaim(from: Caller, ticket: RunTicket): Promise<boolean> {
  if (await callRunOf(from, "hasClaim", ticket)) return true;
  await sendChange(from, { kind: "return", ticket, isOver: true });
  return false;
}

/**
 * Passes a ticket to a method of the run that has created it. `grant` answers whether the run takes
 * the slot, `hasClaim` whether it has the claim, and `replace` answers nothing.
 */
export function callRunOf(from: Caller, method: string, ticket: RunTicket): Promise<boolean> {
  const to = { workflow: from.workflow, id: ticket.id, idJson: ticket.idJson };
  return callRun(from.services, { to, method, argument: ticket });
}
