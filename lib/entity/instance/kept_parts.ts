/**
 * Reports a change to a part of a state that some code has kept, where it can no longer be stored.
 *
 * Such a change passes no accessor, so only a comparison finds it. Each part keeps the comparison of
 * its state alive, and nothing else does. So a sleeping entity still takes no memory.
 *
 * @module
 */

import { objectsIn } from "./change_check.ts";

/** Above this many, the state that was compared longest ago is forgotten. */
const MAX_STATES = 4_096;
/** The states that are added between two ticks. Each adds a third to the cost of a wake. */
const MAX_ADDED = 1_024;
/** The encoded bytes that a tick compares on average, and the least that a state counts. */
const [TICK_BYTES, MIN_BYTES] = [524_288, 1_024];

/** A state that nobody should change any more. */
export interface KeptState {
  readonly value: unknown;
  readonly bytes: number;
  /** Reports a change, and tells whether there was one. */
  check(): boolean;
}

/** Some such states of one host. */
export class KeptParts {
  readonly #byPart = new WeakMap<object, KeptState>();
  /** The next to be compared first. */
  readonly #states = new Set<WeakRef<KeptState>>();
  #added = 0;
  /** The bytes that may still be compared. A large state uses up those of the next ticks too. */
  #credit = 0;

  get hasRoom(): boolean {
    return this.#added < MAX_ADDED;
  }

  add(state: KeptState): void {
    if (!this.hasRoom || typeof state.value !== "object") return;
    this.#added++;
    for (const [part] of objectsIn(state.value)) this.#byPart.set(part, state);
    this.#states.add(new WeakRef(state));
    for (const oldest of this.#states) {
      if (this.#states.size <= MAX_STATES) break;
      this.#states.delete(oldest);
    }
  }

  /** Compares some states, and forgets the changed ones. */
  tick(): void {
    const unchanged: WeakRef<KeptState>[] = [];
    this.#added = 0;
    this.#credit = Math.min(0, this.#credit) + TICK_BYTES;
    for (const reference of this.#states) {
      if (this.#credit <= 0) break;
      this.#states.delete(reference);
      const state = reference.deref();
      if (state === undefined) continue;
      this.#credit -= Math.max(state.bytes, MIN_BYTES);
      if (!state.check()) unchanged.push(reference);
    }
    for (const reference of unchanged) this.#states.add(reference);
  }
}
