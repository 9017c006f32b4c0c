/**
 * The promise that `tell` returns for a message that expects no reply. It is pending while the
 * actor's mailbox is full.
 *
 * It rejects if the actor does not accept the message, for example because it has stopped. A
 * reference to a name then tries another actor of that name, through `onRefused`.
 *
 * @module
 */

import { Envelope } from "./envelope.ts";
import type { OnRefused } from "./refusal.ts";

/** A tell whose sender waits for a place in the mailbox. */
export class WaitingTell extends Envelope {
  /**
   * Resolves `taken`, or rejects it when given a rejected promise. Not keeping `reject` saves
   * memory: a mailbox can hold 65 536 waiting tells.
   */
  #resolve: ((outcome?: Promise<void>) => void) | undefined = undefined;
  /** Settles when the message has a place or was refused. */
  readonly taken: Promise<void> = new Promise((resolve) => this.#resolve = resolve);
  onRefused: OnRefused | undefined = undefined;

  override accepted(refusal?: Error): void {
    const resolve = this.#resolve;
    this.#resolve = undefined;
    if (refusal === undefined) return resolve?.();
    void tellPromise(this.taken); // only here, since it costs another promise and a microtask
    resolve?.(refusedTell(refusal, this.onRefused));
  }
}

/**
 * Marks the promise of a tell so that its rejection is not reported as unhandled.
 *
 * Code that awaits the promise still gets the rejection. A message that reaches the actor's node
 * but is not handled becomes a dead letter there.
 */
export function tellPromise(sent: Promise<void>): Promise<void> {
  sent.catch(ignore);
  return sent;
}

/** Returns the promise of a tell that failed at once. */
export function failedTell(error: unknown): Promise<void> {
  return tellPromise(Promise.reject(error));
}

/** Returns the promise of a refused tell, or lets `onRefused` send the message elsewhere. */
export function refusedTell(error: Error, onRefused: OnRefused | undefined): Promise<void> {
  return onRefused === undefined ? failedTell(error) : tellPromise(onRefused(error).then(ignore));
}

function ignore(): void {}
