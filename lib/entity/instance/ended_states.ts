/**
 * Reports a change to a part of a state that a callback has kept beyond the end of its instance.
 *
 * Such a change passes no accessor, so only a comparison finds it. Each part keeps the comparison of
 * its state alive, and nothing else does. So a sleeping entity still takes no memory.
 *
 * @module
 */

import { objectsIn, type Snapshot } from "./change_check.ts";

/** Above this many, the state that was compared longest ago is forgotten. */
const MAX_STATES = 4_096;
/** The states that are added between two ticks. Each adds a third to the cost of a wake. */
const MAX_ADDED = 1_024;
/** The encoded bytes that one tick compares, and the least that a state counts. */
const [TICK_BYTES, MIN_BYTES] = [524_288, 1_024];

/** The last state of an instance. */
export interface EndedState {
  readonly actor: string;
  readonly value: unknown;
  /** Of the last commit. */
  readonly snapshot: Snapshot;
  readonly bytes: number;
}

/** The ended states of one host. */
export class EndedStates {
  readonly #byPart = new WeakMap<object, EndedState>();
  /** The next to be compared first. */
  readonly #states = new Set<WeakRef<EndedState>>();
  #added = 0;

  add(state: EndedState): void {
    if (this.#added++ >= MAX_ADDED) return;
    if (typeof state.value !== "object" || !isAsItWas(state)) return; // a failed call
    for (const [part] of objectsIn(state.value)) this.#byPart.set(part, state);
    this.#states.add(new WeakRef(state));
    for (const oldest of this.#states) {
      if (this.#states.size <= MAX_STATES) break;
      this.#states.delete(oldest);
    }
  }

  /** Called at each tick. Compares some states, and returns the labels of the changed ones, once. */
  changed(): string[] {
    const [actors, unchanged]: [string[], WeakRef<EndedState>[]] = [[], []];
    this.#added = 0;
    let left = TICK_BYTES;
    for (const reference of this.#states) {
      if (left <= 0) break;
      this.#states.delete(reference);
      const state = reference.deref();
      if (state === undefined) continue;
      left -= Math.max(state.bytes, MIN_BYTES);
      if (isAsItWas(state)) unchanged.push(reference);
      else actors.push(state.actor);
    }
    for (const reference of unchanged) this.#states.add(reference);
    return actors;
  }
}

function isAsItWas({ snapshot, value }: EndedState): boolean {
  try {
    return snapshot.matches(value);
  } catch {
    return false; // a getter that was added
  }
}
