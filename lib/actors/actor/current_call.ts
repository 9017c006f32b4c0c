/**
 * Tracks which message the running code is handling, also across `await`.
 *
 * `context()` reads the current message, and the calls that a handler makes inherit its deadline
 * and trace. A call that is sent later, such as after a wait for its actor, keeps its original
 * sender.
 *
 * The current message also tells whether an entity is sending; see {@link currentGate}.
 */

import {
  AsyncScope,
  type AsyncValues,
  captureValues,
  runWithValues,
} from "../../base/platform/async_scope.ts";
import type { Clock } from "../../base/platform/clock.ts";
import { eitherSignal } from "../../base/platform/when_aborted.ts";
import type { CallOptions } from "./calls/call_options.ts";
import type { Envelope } from "./calls/envelope.ts";
import type { OutputGate } from "./entity_context.ts";

const scope = new AsyncScope<Envelope | undefined>();
/** Overrides `scope` for synchronous code only; see {@link enterEnvelope}. */
let current: Envelope | undefined;
/** False until an entity has run, so that other programs only pay for checking this flag. */
export let hasGates = false;

/** Returns the message that the running code handles, if there is one. */
export function currentEnvelope(): Envelope | undefined {
  return current ?? scope.get();
}

/** Returns the message that async work inherits, which {@link enterEnvelope} does not change. */
export function inheritedEnvelope(): Envelope | undefined {
  return scope.get();
}

/**
 * Whether a message is being handled, so that somebody may wait for what its handler does.
 *
 * Nobody waits for code outside actors, for hooks, or for work that continues after the answer.
 *
 * @param envelope The current message of the code.
 */
export function isRunningCall(envelope: Envelope | undefined): boolean {
  return envelope !== undefined && !envelope.isDone && !envelope.isAbandoned &&
    envelope.cell?.runner.isOfHooks(envelope) !== true;
}

/**
 * The message whose deadline and cancellation also apply to a call that its handler makes.
 *
 * The calls of hooks are bound to nothing: `onStop` may leave some behind on purpose.
 *
 * A message is cancellable if its caller may give up. Any other is cancelled only by the end of its
 * actor.
 */
export function outerCall(from: Envelope | undefined): Envelope | undefined {
  if (from === undefined || from.isDone || from.isCancelled) return undefined;
  return from.isCancellable || from.cell?.runner.isOfHooks(from) === false ? from : undefined;
}

/** Whether a shutdown waits for the running code: it is that of a running call, or of a stop. */
export function isAwaitedByShutdown(): boolean {
  const envelope = currentEnvelope();
  return isRunningCall(envelope) || envelope?.cell?.state === "stopping";
}

/**
 * Makes a message the current one until {@link leaveEnvelope}. Async work does not inherit it.
 *
 * This is for the runtime's own steps, such as a log entry or the start of a restart. The user's
 * code runs in {@link runInEnvelope}.
 *
 * @returns The argument for {@link leaveEnvelope}.
 */
export function enterEnvelope(envelope: Envelope): Envelope | undefined {
  const previous = current;
  current = envelope;
  return previous;
}

/** Ends what {@link enterEnvelope} began. The caller must get here before it returns or awaits. */
export function leaveEnvelope(previous: Envelope | undefined): void {
  current = previous;
}

/** Runs code with a current message, or with none. All async work that it starts inherits that. */
export function runInEnvelope<A extends unknown[], R>(
  envelope: Envelope | undefined,
  body: (...args: A) => R,
  ...args: A
): R {
  const previous = current;
  current = undefined;
  try {
    return scope.run(envelope, body, ...args);
  } finally {
    current = previous;
  }
}

/** Like {@link runInEnvelope}, with the `AsyncLocalStorage` values of the message's sender. */
export function runInCall<A, B, R>(
  envelope: Envelope,
  body: (envelope: Envelope, a: A, b: B) => R,
  a: A,
  b: B,
): R {
  const previous = current;
  current = undefined;
  try {
    return scope.runOver(envelope.values, envelope, body, a, b);
  } finally {
    current = previous;
  }
}

/**
 * Returns the values of all `AsyncLocalStorage`s as a message's handler sees them, for
 * {@link resumeCall}.
 */
export function valuesOfCall(envelope: Envelope): AsyncValues | undefined {
  return runInCall(envelope, captureValues, undefined, undefined);
}

/** Like {@link runInEnvelope}, for a message that is resumed many times. */
export function resumeCall<R>(values: AsyncValues | undefined, body: () => R): R {
  const previous = current;
  current = undefined;
  try {
    return runWithValues(values, body);
  } finally {
    current = previous;
  }
}

/**
 * Runs code that belongs to no single caller, and the callbacks that it registers.
 *
 * It has no current message, and none of the user's `AsyncLocalStorage` values.
 *
 * Only a message of {@link enterEnvelope} stays current, and only for the synchronous part of
 * `body`.
 */
export function outsideCalls<R>(body: () => R): R {
  return runWithValues(undefined, body);
}

/** What a {@link Sender} needs of its node. */
export interface SenderNode {
  readonly clock: Clock;
}

/**
 * Captures the sender of a call that has to wait or may be sent again.
 *
 * @param options The options of the call. Its timeout begins now.
 */
export function captureSender(node: SenderNode, options?: CallOptions): Sender {
  return new Sender(node, options);
}

/**
 * The message, async values and deadline of the code that has made a call.
 *
 * A delayed call may finally be sent while an unrelated message is being handled. It still belongs
 * to its original sender.
 */
export class Sender {
  /** The message that the sender was handling; `undefined` if the sender is not an actor. */
  readonly from: Envelope | undefined = currentEnvelope();
  readonly #clock: Clock;
  /** The sender's async context, which includes the active span of OpenTelemetry. */
  readonly #values: AsyncValues | undefined = captureValues();
  readonly #options: CallOptions | undefined;
  readonly #deadline: number;

  constructor({ clock }: SenderNode, options: CallOptions | undefined) {
    const timeoutMs = options?.timeoutMs ?? Infinity;
    this.#clock = clock;
    this.#options = options;
    this.#deadline = timeoutMs === Infinity ? Infinity : clock.now() + timeoutMs;
  }

  /** Aborts when the sender gives up, or the caller of the message that it handles. */
  get signal(): AbortSignal | undefined {
    return eitherSignal(this.#options?.signal, outerCall(this.from)?.signal);
  }

  /** Milliseconds until the timeout of the call: 0 after it, and Infinity without one. */
  timeLeft(): number {
    return this.#deadline === Infinity ? Infinity : Math.max(0, this.#deadline - this.#clock.now());
  }

  /** The options of the call, with the time that is left as their timeout. */
  optionsLeft(): CallOptions | undefined {
    const timeoutMs = this.timeLeft();
    return timeoutMs === Infinity ? this.#options : { ...this.#options, timeoutMs };
  }

  /**
   * Sends the call on behalf of its sender. If that is an entity, the call has already waited for
   * its changes to be stored, so it skips the output gate (see {@link currentGate}).
   */
  run<R>(send: () => R): R {
    return this.resume(() => withoutGate(send));
  }

  /** Runs code on behalf of the sender. Its calls are new, so they have to pass the output gate. */
  resume<R>(body: () => R): R {
    return runWithValues(this.#values, () => runInEnvelope(this.from, body));
  }
}

/**
 * If the running code is that of an entity, returns its output gate, which delays the entity's
 * outgoing messages until its earlier changes are stored.
 */
export function currentGate(): OutputGate | undefined {
  return hasGates ? currentEnvelope()?.cell?.entity?.gate : undefined;
}

/** Lets {@link currentGate} look for gates from now on. */
export function enableGates(): void {
  hasGates = true;
}

/**
 * Sends a message that has passed its gate already. It switches off all gates while `send` runs
 * synchronously. That is safe, since a send only queues its message and runs no handler.
 */
export function withoutGate<R>(send: () => R): R {
  const hadGates = hasGates;
  hasGates = false;
  try {
    return send();
  } finally {
    // `send` may have made the first entity, which has called `enableGates`.
    hasGates ||= hadGates;
  }
}
