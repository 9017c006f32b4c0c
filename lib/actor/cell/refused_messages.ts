/**
 * Refuses the messages that an actor will not handle.
 *
 * @module
 */

import type { PulsingRuntimeError } from "../../errors.ts";
import { TimeSlice } from "../../world/time_slice.ts";
import type { Envelope } from "../calls/envelope.ts";
import { LocalAsk } from "../calls/local_ask.ts";
import { deadLetterOf } from "../dead_letters.ts";
import type { ActorCell } from "./actor_cell.ts";

/** Calls that are rejected between two looks at the clock. */
const AT_ONCE = 1_024;

/** Refuses one message, and returns the error. */
export function refuse(
  cell: ActorCell,
  envelope: Envelope,
  error: PulsingRuntimeError,
): PulsingRuntimeError {
  record(cell, envelope, error);
  envelope.accepted(error);
  envelope.refuse(error);
  return error;
}

/**
 * Refuses the messages of a mailbox. Thousands of local calls are rejected over several turns.
 *
 * Messages that their sender may pass on to another actor cannot wait: later ones would overtake.
 */
export function refuseAll(
  cell: ActorCell,
  envelopes: readonly Envelope[],
  error: PulsingRuntimeError,
): void {
  const later: LocalAsk[] = [];
  envelopes.forEach((envelope, index) => {
    if (index >= AT_ONCE && envelope instanceof LocalAsk && !envelope.hasFallback) {
      record(cell, envelope, error);
      later.push(envelope);
    } else refuse(cell, envelope, error);
  });
  if (later.length > 0) void rejectInTurns(later, error, new TimeSlice(cell.node.clock));
}

async function rejectInTurns(calls: LocalAsk[], error: Error, slice: TimeSlice): Promise<void> {
  while (calls.length > 0) {
    await slice.pause();
    for (const call of calls.splice(0, AT_ONCE)) call.fail(error);
  }
}

function record(cell: ActorCell, envelope: Envelope, error: PulsingRuntimeError): void {
  const { logger, deadLetters } = cell.node;
  const { method } = envelope;
  if (!envelope.wantsReply) logger.debug("dead letter", { actor: cell.label, method, error });
  if (!envelope.hasFallback) deadLetters.add(() => deadLetterOf(envelope, cell, error));
  envelope.observed?.failed(error);
  envelope.observed?.end();
}
