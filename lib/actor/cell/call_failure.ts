/** Failed calls: answers the caller with the error and writes it to the log. */

import { asActorError, asError } from "../../errors.ts";
import type { Envelope } from "../calls/envelope.ts";
import { Refusal } from "../calls/refusal.ts";
import { iteratorOf } from "../reply_stream.ts";
import type { ActorCell } from "./actor_cell.ts";
import { enterTurn, leaveTurn, runAcrossTurns } from "../current_call.ts";

/** Answers a message with an error and logs the error. */
export function failCall(cell: ActorCell, envelope: Envelope, error: unknown): void {
  const refusal = Refusal.errorOf(error);
  envelope.observed?.failed(refusal ?? error);
  if (refusal !== undefined) {
    envelope.refuse(refusal);
    return envelope.done();
  }
  const { label: actor, node: { logger } } = cell;
  const { method } = envelope;
  const failure = asActorError(error, actor);
  const previous = enterTurn(envelope); // so that the entry has the trace of the call
  if (!envelope.wantsReply) {
    logger.error("a told message failed", { actor, method, error: failure });
  } else if (envelope.isCancelled) logLateFailure(cell, envelope, error);
  else logger.debug("a call failed", { actor, method, error: failure });
  leaveTurn(previous);
  envelope.fail(failure);
  envelope.done();
}

/** Logs an error that no caller gets, because the caller has given up. */
export function logLateFailure(cell: ActorCell, envelope: Envelope, error: unknown): void {
  if (isCallersError(envelope, error)) return;
  const { method } = envelope;
  const previous = enterTurn(envelope);
  cell.node.logger.warn("a call failed after it was given up", {
    actor: cell.label,
    method,
    error,
  });
  leaveTurn(previous);
}

/** Closes a stream that was returned after the caller had given up. */
export async function closeLateStream(
  cell: ActorCell,
  envelope: Envelope,
  answer: unknown,
): Promise<void> {
  if (typeof answer !== "object" || answer === null) return;
  try {
    await runAcrossTurns(envelope, () => iteratorOf(answer)?.return?.());
  } catch (error) {
    logLateFailure(cell, envelope, error);
  }
}

/**
 * Whether the caller is responsible for an error: it gave up, or a stream in its message failed.
 */
export function isCallersError(envelope: Envelope, error: unknown): boolean {
  if (envelope.isStreamError(error)) return true;
  if (!envelope.isCancelled) return false;
  return error === envelope.reason || asError(error).name === "AbortError";
}
