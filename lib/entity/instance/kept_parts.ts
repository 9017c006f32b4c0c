/**
 * Reports a change to a part of a state that some code has kept, where it can no longer be stored.
 *
 * Such a change passes no accessor, so only a comparison finds it. Freezing the state instead would
 * end the process with an error in a callback, and would also freeze what it shares with the program.
 *
 * A callback keeps the message of its call alive, as its async context. So a state is held until the
 * messages that have used it are collected, and is compared once more then. After that only its parts
 * keep it alive, for code without a context, such as a listener. So a sleeping entity takes no memory.
 *
 * @module
 */

import { objectsIn, type Snapshot } from "./change_check.ts";
import { withoutGuarding } from "./guarded_state.ts";

/** The encoded bytes that a tick compares on average, and the least that a state counts. */
const [TICK_BYTES, MIN_BYTES] = [524_288, 1_024];

/** A value, and what it should stay. */
interface Watched {
  readonly value: unknown;
  readonly snapshot: Snapshot;
}

/** A state that nobody should change any more. */
export class KeptState {
  readonly value: unknown;
  readonly snapshot: Snapshot;
  readonly bytes: number;
  /** Whether a change was reported. */
  isChanged = false;
  readonly #report: () => void;

  constructor({ value, snapshot }: Watched, bytes: number, report: () => void) {
    this.value = value;
    this.snapshot = snapshot;
    this.bytes = Math.max(bytes, MIN_BYTES);
    this.#report = report;
  }

  get isIntact(): boolean {
    return withoutGuarding(() => this.snapshot.surelyMatches(this.value));
  }

  /** Reports the first change, and tells whether there was one. */
  check(): boolean {
    if (this.isChanged || this.isIntact) return this.isChanged;
    this.#report();
    return this.isChanged = true;
  }
}

/** Such states of one host. */
export class KeptParts {
  /** The next to be compared first. */
  readonly #states = new Set<WeakRef<KeptState>>();
  /** The oldest first. */
  readonly #held = new Set<KeptState>();
  readonly #byPart = new WeakMap<object, KeptState>();
  /** A changed state waits for a tick, so that no log depends on the time of a collection. */
  readonly #unused = new FinalizationRegistry<WeakRef<KeptState>>((reference) => {
    const state = reference.deref();
    if (state?.isIntact) this.#release(state);
  });
  readonly #maxHeldBytes: number;
  #heldBytes = 0;
  /** The bytes that may still be compared. A large state uses up those of the next ticks too. */
  #credit = 0;
  /** The bytes that were added, less those that the ticks since have allowed. */
  #addedBytes = 0;

  /** @param maxHeldBytes Above this encoded size, only its parts keep the oldest state alive. */
  constructor(maxHeldBytes: number) {
    this.#maxHeldBytes = maxHeldBytes;
  }

  /** Whether states are added slowly enough that making and comparing them takes little time. */
  get hasRoom(): boolean {
    return this.#addedBytes < TICK_BYTES / 2;
  }

  /** @param lease Reachable from each message that has used the state, and not from the state. */
  add(state: KeptState, lease: object): void {
    const reference = new WeakRef(state);
    this.#states.add(reference);
    this.#held.add(state);
    this.#heldBytes += state.bytes;
    this.#addedBytes += state.bytes;
    this.#unused.register(lease, reference);
    if (this.#heldBytes <= this.#maxHeldBytes) return;
    for (const oldest of this.#held) {
      if (this.#heldBytes <= this.#maxHeldBytes * 0.9) break; // a set is slow to find its first item
      oldest.check();
      this.#release(oldest);
    }
  }

  /** Compares some states, and forgets the changed ones. */
  tick(): void {
    const unchanged: WeakRef<KeptState>[] = [];
    this.#addedBytes = Math.max(0, this.#addedBytes - TICK_BYTES / 2);
    this.#credit = Math.min(0, this.#credit) + TICK_BYTES;
    for (const reference of this.#states) {
      if (this.#credit <= 0) break;
      this.#states.delete(reference);
      const state = reference.deref();
      if (state === undefined) continue;
      this.#credit -= state.bytes;
      if (state.check()) this.#release(state);
      else unchanged.push(reference);
    }
    for (const reference of unchanged) this.#states.add(reference);
  }

  /** Compares all states a last time. */
  close(): void {
    for (const reference of this.#states) reference.deref()?.check();
    this.#states.clear();
    this.#held.clear();
  }

  #release(state: KeptState): void {
    if (!this.#held.delete(state)) return;
    this.#heldBytes -= state.bytes;
    if (state.isChanged) return;
    withoutGuarding(() => {
      for (const [part] of objectsIn(state.value)) this.#byPart.set(part, state);
    });
  }
}
