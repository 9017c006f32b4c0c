/**
 * Refuses the messages that an actor will not handle.
 *
 * @module
 */

import type { PulsingRuntimeError } from "../../errors.ts";
import { TimeSlice } from "../../world/time_slice.ts";
import { Envelope } from "../calls/envelope.ts";
import { LocalAsk } from "../calls/local_ask.ts";
import { lateRefusal } from "../calls/refusal.ts";
import { WaitingTell } from "../calls/tell_promise.ts";
import { deadLetterOf } from "../dead_letters.ts";
import type { ActorCell } from "./actor_cell.ts";

/** Messages of a mailbox whose senders are always notified at once. */
const AT_ONCE = 1_024;

/** Senders of the other messages that are notified between two looks at the clock. */
const PER_STEP = 128;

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
 * Refuses the messages of a mailbox. Thousands of local senders are notified over several turns.
 *
 * Messages that may be resent to another actor cannot wait, because later ones would overtake them.
 *
 * @param cause The failure that has ended the actor.
 */
export function refuseAll(cell: ActorCell, envelopes: readonly Envelope[], cause?: Error): void {
  const error = cell.stoppedError(cause); // one for all: its stack is most of the cost
  if (envelopes.length <= AT_ONCE) return envelopes.forEach((one) => refuse(cell, one, error));
  const hasSubstitute = cell.node.hasSubstitute(cell);
  const canWait = (envelope: Envelope) => {
    if (envelope.constructor === Envelope) return true; // a tell that is never resent
    if (envelope instanceof WaitingTell) return !hasSubstitute;
    if (!(envelope instanceof LocalAsk)) return false;
    // A call by name that has a deadline waits for the next actor of the name.
    return !envelope.hasFallback || !hasSubstitute && envelope.deadline === 0;
  };
  const slice = new TimeSlice(cell.node.clock);
  void slice.pause(); // starts the slice, so that the work below counts
  const dead = envelopes.filter(({ hasFallback }) => !hasFallback);
  cell.node.deadLetters.addAll(dead, (envelope) => deadLetterOf(envelope, cell, error));
  const later: Envelope[] = [];
  envelopes.forEach((envelope, index) => {
    if (index >= AT_ONCE && canWait(envelope)) later.push(envelope);
    else notify(cell, envelope, error);
  });
  if (later.length > 0) {
    void notifyInTurns(cell, later, lateRefusal(cell.stoppedError(cause)), slice);
  }
}

async function notifyInTurns(
  cell: ActorCell,
  envelopes: readonly Envelope[],
  error: Error,
  slice: TimeSlice,
): Promise<void> {
  for (let first = 0; first < envelopes.length; first += PER_STEP) {
    await slice.pause();
    for (const envelope of envelopes.slice(first, first + PER_STEP)) notify(cell, envelope, error);
  }
}

function notify(cell: ActorCell, envelope: Envelope, error: Error): void {
  const { method, wantsReply, observed } = envelope;
  if (!wantsReply) cell.node.logger.debug("dead letter", { actor: cell.label, method, error });
  observed?.failed(error);
  observed?.end();
  envelope.accepted(error);
  envelope.refuse(error);
}
