/**
 * The calls that both a run and the concurrency limiter make about a ticket.
 *
 * @module
 */

import type { ServiceHost } from "../../../actors/system/services/service_host.ts";
import { SLOTS_KEY } from "../../entity/key.ts";
import { callInBatch, callRun } from "../messages/run_calls.ts";
import type { RunTicket, RunTicketChange, TicketAnswer } from "./tickets.ts";

/** The workflow whose limiter is meant, and the node that calls. */
export interface LimitedWorkflow {
  readonly services: ServiceHost;
  readonly workflow: string;
}

/**
 * Sends the limiter a change. A ticket with a claim has a method of its own, which a host before
 * 0.7.0 refuses. That host would grant the ticket without its key.
 */
export function sendChange(
  { services, workflow }: LimitedWorkflow,
  change: RunTicketChange,
): Promise<TicketAnswer> {
  const method = change.ticket.claim === undefined ? "changeTickets" : "changeClaims";
  return callInBatch(services, { to: { workflow, id: SLOTS_KEY }, method, argument: change });
}

/**
 * Asks a run whether it still has the claim of a ticket. If not, removes the claim from its line.
 *
 * A run sends a claim only after storing it, and never takes up one that it has given up. So a "no"
 * is final, and a "yes" shows that the ticket is no late copy.
 */
export async function confirmClaim(of: LimitedWorkflow, ticket: RunTicket): Promise<boolean> {
  if (await callRunOf(of, ticket, "hasClaim")) return true;
  await sendChange(of, { kind: "return", ticket, isOver: true });
  return false;
}

/** Calls the run that has created a ticket. */
export function callRunOf(
  { services, workflow }: LimitedWorkflow,
  ticket: RunTicket,
  method: "grant" | "hasClaim" | "replace",
  argument: unknown = ticket,
): Promise<boolean> {
  const { id, idJson } = ticket;
  return callRun(services, { to: { workflow, id, idJson }, method, argument });
}
