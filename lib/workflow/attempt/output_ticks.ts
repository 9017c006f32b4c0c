/**
 * The moments at which the steps of a node emit what they have held back.
 *
 * All steps share one timer. So they emit in the same turn of the event loop, and their runs share a
 * commit.
 *
 * @module
 */

import { outsideCalls } from "../../actor/current_call.ts";
import type { Clock, Timer } from "../../world/clock.ts";

/** The longest wait for a tick. With half of it, streamed answers take a third more CPU time. */
const TICK_MS = 100;

/** The ticks of one node. It has a timer only while somebody waits. */
export class OutputTicks {
  readonly #clock: Clock;
  readonly #waiting = new Set<() => void>();
  #timer: Timer | undefined = undefined;

  constructor({ clock }: { readonly clock: Clock }) {
    this.#clock = clock;
  }

  /** Calls back once, at the next tick. The callback must not throw. */
  onNext(callback: () => void): Timer {
    this.#waiting.add(callback);
    this.#timer ??= outsideCalls(() => this.#clock.setTimer(() => this.#tick(), TICK_MS));
    return { cancel: () => this.#remove(callback) };
  }

  #remove(callback: () => void): void {
    this.#waiting.delete(callback);
    if (this.#waiting.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #tick(): void {
    const callbacks = [...this.#waiting];
    this.#waiting.clear();
    this.#timer = undefined;
    for (const callback of callbacks) callback();
  }
}
