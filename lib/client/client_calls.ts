/**
 * Sends the calls of a client in order, and replaces its connection when one of them needs it.
 *
 * @module
 */

import type { Clock } from "../world/clock.ts";
import type { Call, CallHost } from "./call.ts";
import { retryableError } from "./error_conversion.ts";
import type { Connection } from "./single_connection.ts";
import type { Dialler } from "./dialler.ts";

/** Calls that wait for a connection or for room on it. One more fails with `"limit-exceeded"`. */
const MAX_WAITING_CALLS = 16_384;

/** The calls of one client. */
export class ClientCalls implements CallHost {
  readonly clock: Clock;
  readonly #dialler: Dialler;
  readonly #reconnectMs: number;
  readonly #calls = new Set<Call>();
  readonly #waiting = new Set<Call>();
  #connection: Connection;
  /** Whether it is sending or dialling; either goes on with the calls that are added meanwhile. */
  #isBusy = false;
  #closedWith: Error | undefined = undefined;
  #lastId = 0;

  constructor(dialler: Dialler, connection: Connection, clock: Clock, reconnectMs = 30_000) {
    this.clock = clock;
    this.#dialler = dialler;
    this.#connection = connection;
    this.#reconnectMs = reconnectMs;
  }

  nextId(): number {
    return this.#lastId = this.#lastId % 0xffff_ffff + 1;
  }

  enqueue(call: Call): void {
    if (this.#closedWith) return call.abort(this.#closedWith);
    if (this.#waiting.size >= MAX_WAITING_CALLS && !this.#calls.has(call)) {
      const message = `Cannot make the call: ${MAX_WAITING_CALLS} others wait to be sent`;
      return call.abort(retryableError("limit-exceeded", message));
    }
    this.#calls.add(call);
    this.#waiting.add(call);
    this.dispatch();
  }

  dispatch(): void {
    if (this.#isBusy || this.#waiting.size === 0) return;
    this.#isBusy = true;
    const connection = this.#connection;
    if (connection.state !== "open") return void this.#reconnect();
    for (const call of this.#waiting) {
      if (connection.unanswered.size >= connection.limits.maxCalls) break;
      this.#waiting.delete(call);
      call.send(connection);
    }
    this.#isBusy = false;
  }

  onEnd(call: Call): void {
    this.#calls.delete(call);
    this.#waiting.delete(call);
    this.dispatch();
  }

  /** Aborts all calls, also later ones, and closes the connections. */
  close(reason: Error): Promise<void> {
    this.#closedWith = reason;
    this.#waiting.clear();
    for (const call of this.#calls) call.abort(reason);
    return this.#dialler.close(reason);
  }

  async #reconnect(): Promise<void> {
    try {
      this.#connection = await this.#dialler.redial(this.#reconnectMs);
    } catch (error) {
      for (const call of this.#waiting) call.abort(error);
    }
    this.#isBusy = false;
    this.dispatch();
  }
}
