/** Refuses the messages that an actor will not handle. */

import type { PulsingRuntimeError } from "../../errors.ts";
import type { Envelope } from "../calls/envelope.ts";
import { deadLetterOf } from "../dead_letters.ts";
import type { ActorCell } from "./actor_cell.ts";

/** Refuses one message, and returns the error. */
export function refuse(
  cell: ActorCell,
  envelope: Envelope,
  error: PulsingRuntimeError,
): PulsingRuntimeError {
  if (!envelope.hasFallback) cell.node.deadLetters.add(() => deadLetterOf(envelope, cell, error));
  notify(cell, envelope, error);
  return error;
}

/**
 * Refuses the messages of a mailbox, in their order.
 *
 * @param cause The failure that has ended the actor.
 */
export function refuseAll(cell: ActorCell, envelopes: readonly Envelope[], cause?: Error): void {
  const error = cell.stoppedError(cause); // one for all: its stack is most of the cost
  const dead = envelopes.filter(({ hasFallback }) => !hasFallback);
  cell.node.deadLetters.addAll(dead, (envelope) => deadLetterOf(envelope, cell, error));
  for (const envelope of envelopes) notify(cell, envelope, error);
}

function notify(cell: ActorCell, envelope: Envelope, error: Error): void {
  const { method, wantsReply, observed } = envelope;
  if (!wantsReply) cell.node.logger.debug("dead letter", { actor: cell.label, method, error });
  observed?.failed(error);
  observed?.end();
  envelope.accepted(error);
  envelope.refuse(error);
}
