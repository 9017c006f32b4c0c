/** One call to one instance of a model. */

import { ReplyStream } from "../actor/reply_stream.ts";
import { PulsingTimeoutError } from "../errors.ts";
import type { ClientCall } from "../http/client_call.ts";
import type { Clock, Timer } from "../world/clock.ts";
import type { Slot } from "./model_instances.ts";
import { fromUpstream } from "./upstream/server_failure.ts";

/** Holds a place at an instance until {@link Attempt.end}. */
export class Attempt {
  readonly #slot: Slot;
  readonly #call: ClientCall;
  readonly #clock: Clock;
  #items: AsyncIterator<unknown> | Iterator<unknown> = [].values();
  #timer: Timer | undefined;
  #progressAt = 0;

  constructor(slot: Slot, call: ClientCall, clock: Clock) {
    this.#slot = slot;
    this.#call = call;
    this.#clock = clock;
  }

  /** Calls a method. An answer that is no stream becomes the only item. */
  async open(method: string, args: readonly unknown[]): Promise<void> {
    const answer = await this.#call.ask(this.#slot.instance, method, args, { timeoutMs: Infinity })
      .catch((error) => Promise.reject(fromUpstream(error)));
    this.#items = answer instanceof ReplyStream ? answer : [answer].values();
  }

  /**
   * Passes items to `take` until it returns `false`. One loop does it, since each further async
   * function on the way of a token costs time.
   *
   * @returns Whether the answer is complete. After `end` it throws, so a cancelled one never is.
   */
  async read(take: (item: unknown) => boolean): Promise<boolean> {
    try {
      while (true) {
        const { done, value } = await this.#items.next();
        if (this.#call.isCancelled) throw this.#call.reason;
        if (done) return true;
        if (!take(value)) return false;
      }
    } catch (error) {
      throw fromUpstream(error);
    }
  }

  /** Calls back once `timeoutMs` pass without progress. Replaces the previous limit. */
  limit(what: string, timeoutMs: number, onLate: (error: Error) => void): void {
    // One timer that looks at the time of the last progress is cheaper than one for each token.
    const check = () => {
      const leftMs = this.#progressAt + timeoutMs - this.#clock.now();
      if (leftMs > 0) this.#timer = this.#clock.setTimer(check, leftMs);
      else onLate(new PulsingTimeoutError(what, timeoutMs));
    };
    this.#timer?.cancel();
    this.noteProgress();
    if (!this.#call.isCancelled && timeoutMs !== Infinity) check();
  }

  /** Starts the time of the limit again. */
  noteProgress(): void {
    this.#progressAt = this.#clock.now();
  }

  /** Frees the place, and stops the instance if it is still working. Idempotent. */
  end(reason: unknown): void {
    this.#timer?.cancel();
    this.#slot.call.end();
    this.#call.cancel(reason);
  }
}
