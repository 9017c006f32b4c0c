/**
 * Gives a stray rejection, one that nobody handles and that would end the process, to its owner:
 * the actor, entity, workflow run or job whose code has left it.
 *
 * The runtimes report a rejection with the async values of the code that has rejected the promise.
 * So whoever rejects the promise of a call does that with the values of the caller.
 *
 * @module
 */

import { AsyncScope } from "../../base/platform/async_scope.ts";
import { type Clock, machineOf } from "../../base/platform/clock.ts";
import { hasTaker, onFatalRejection } from "../../base/platform/fatal_rejections.ts";
import type { Envelope } from "./calls/envelope.ts";
import { currentEnvelope } from "./current_call.ts";

/** The text with which owners log a stray rejection. */
export const STRAY_REJECTION = "a promise was rejected, and nobody handles that";

/** Runs code of the user, and answers for the rejections that it leaves. */
export interface RejectionOwner {
  /** The clock of its node. */
  readonly clock: Clock;
  /**
   * Deals with a stray rejection, or returns `false` to let it end the process.
   *
   * @param envelope The message that the code has handled, if it has had one of its own.
   */
  takeRejection(reason: unknown, envelope?: Envelope): boolean;
}

/** Code without a message of its own. It has this owner only until another message begins. */
interface OwnedCode {
  readonly owner: RejectionOwner;
  readonly envelope: Envelope | undefined;
}

const scope = new AsyncScope<OwnedCode>();

/** Begins to listen. Call it before the code of an owner that takes rejections runs. */
export function expectStrays(): void {
  if (!hasTaker) onFatalRejection(giveToOwner);
}

/** Runs code that has no message of its own, such as a constructor or a job, for an owner. */
export function runOwned<R>(owner: RejectionOwner, body: () => R): R {
  return hasTaker ? scope.run({ owner, envelope: currentEnvelope() }, body) : body();
}

function giveToOwner(reason: unknown): boolean {
  const envelope = currentEnvelope();
  const code = scope.get();
  const isOwned = code !== undefined && code.envelope === envelope;
  const owner = isOwned ? code.owner : envelope?.owner;
  // On a simulated node it is a mistake that the test has to show.
  if (owner === undefined || machineOf(owner.clock) !== undefined) return false;
  return owner.takeRejection(reason, isOwned ? undefined : envelope);
}
