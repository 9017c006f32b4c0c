/** Interceptors: functions that run around every call, for authorisation, logging or metrics. */

import type { ActorId } from "../../../base/address.ts";
import { currentEnvelope, runInEnvelope } from "../current_call.ts";
import { Call, type CallChanges, type InterceptedCall } from "./intercepted_call.ts";

/**
 * Continues with the call.
 *
 * @returns The answer: the stream itself for a stream, `undefined` for a `tell`.
 * @throws The error of the call.
 * @category Calls
 */
export type NextCall = (changes?: CallChanges) => Promise<unknown>;

/**
 * A function around a call: its result is the answer, and its error is the caller's error.
 *
 * It calls `next` once at most. Without that call it answers instead of the actor. An incoming
 * message waits until `next` is called, and the messages behind it in the mailbox wait, too.
 * Outgoing calls may overtake one whose interceptor waits before `next`.
 *
 * Time in an interceptor counts towards the deadline, and the mailbox waits no longer than that. If
 * a call is resent to another actor, outgoing interceptors see each attempt. The answer of an
 * interceptor may be a stream.
 *
 * Queues, topics and the system itself consist of actors, whose calls pass the interceptors as
 * well. An interceptor that denies calls should therefore list the classes or methods that it
 * protects, not those that it allows.
 *
 * @category Calls
 */
export type Interceptor = (call: InterceptedCall, next: NextCall) => unknown;

/** The interceptors of one node. The first one that was added is the outermost. */
export class Interceptors {
  #list: readonly Interceptor[] = [];
  /** How many tells to each actor an interceptor has not passed on yet. */
  readonly #delayedTells = new Map<ActorId, number>();

  /** Whether there are no interceptors. */
  get isEmpty(): boolean {
    return this.#list.length === 0;
  }

  /**
   * Adds an interceptor. The existing ones run around it.
   *
   * @returns Removes the interceptor. Calls that have begun still pass it.
   */
  add(interceptor: Interceptor): () => void {
    if (typeof interceptor !== "function") {
      throw new TypeError(`Cannot use interceptor "${String(interceptor)}": expected a function`);
    }
    // Wrapped, so that an interceptor that was added twice can be removed once.
    const added: Interceptor = (call, next) => interceptor(call, next);
    this.#list = [...this.#list, added];
    return () => {
      this.#list = this.#list.filter((one) => one !== added);
    };
  }

  /**
   * Runs a call through all interceptors.
   *
   * @param call The call.
   * @param last Called by the `next` of the innermost interceptor.
   */
  async run(call: InterceptedCall, last: (call: InterceptedCall) => unknown): Promise<unknown> {
    // An interceptor may call `next` later. The call still belongs to the message of its sender.
    const from = currentEnvelope();
    return await step(this.#list, 0, call, (changed) => runInEnvelope(from, last, changed));
  }

  /** Like {@link Interceptors.run}, for a tell to an actor. */
  async runTell(
    actorId: ActorId,
    call: InterceptedCall,
    last: (call: InterceptedCall) => unknown,
  ): Promise<void> {
    let isDelayed = true;
    const goOn = () => {
      if (isDelayed) this.#countDelayed(actorId, -1);
      isDelayed = false;
    };
    this.#countDelayed(actorId, 1);
    try {
      await this.run(call, (changed) => {
        goOn();
        return last(changed);
      });
    } finally {
      goOn();
    }
  }

  /** Whether an interceptor holds back a tell to an actor, which a stop must not overtake. */
  delaysTellTo(actorId: ActorId): boolean {
    return this.#delayedTells.has(actorId);
  }

  /**
   * Runs a call to an actor of this node through all interceptors.
   *
   * The caller gets the error of an interceptor. It does not count as a failure of the actor.
   *
   * @param call The call.
   * @param handle Runs the code of the actor.
   * @param gate Holds back other messages until `handle` has been called.
   */
  runIncoming(
    call: InterceptedCall,
    handle: (payload: unknown) => unknown,
    gate: MailboxGate,
  ): Promise<unknown> {
    let hasGoneOn = false;
    let isHeld = false;
    const goOn = () => {
      hasGoneOn = true;
      if (isHeld) gate.release();
      isHeld = false;
    };
    const result = this.run(call, async ({ payload }) => {
      goOn();
      try {
        return await handle(payload);
      } catch (error) {
        gate.failed(error);
        throw error;
      }
    });
    if (!hasGoneOn) {
      isHeld = true;
      gate.hold();
    }
    result.then(goOn, goOn);
    return result;
  }

  #countDelayed(actorId: ActorId, change: 1 | -1): void {
    const count = (this.#delayedTells.get(actorId) ?? 0) + change;
    if (count === 0) this.#delayedTells.delete(actorId);
    else this.#delayedTells.set(actorId, count);
  }
}

/** The mailbox of the called actor, as far as {@link Interceptors} control it. */
export interface MailboxGate {
  /** Holds back the messages behind this one. */
  hold(): void;
  /** Lets them through. */
  release(): void;
  /** Reports an error that the actor threw, before its caller gets it. */
  failed(error: unknown): void;
}

function step(
  list: readonly Interceptor[],
  index: number,
  call: InterceptedCall,
  last: (call: InterceptedCall) => unknown,
): unknown {
  const interceptor = list[index];
  if (interceptor === undefined) return last(call);
  let isUsed = false;
  // Async, so that the interceptor gets every error of the call as a rejection.
  return interceptor(call, async (changes) => {
    if (isUsed) throw new TypeError("Cannot call next again: an interceptor may call it only once");
    isUsed = true;
    const next = changes !== undefined && call instanceof Call ? call.changed(changes) : call;
    return await step(list, index + 1, next, last);
  });
}
