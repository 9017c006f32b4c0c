/**
 * The stored state as streams and read-only calls see it, and who of them has changed it.
 *
 * A frozen object would refuse a new or a deleted property with an error of the engine, which a
 * library can swallow without a trace. So a copy is only guarded, and is compared after it was read.
 *
 * A reader fails only if nobody else can have made the change: it has had the copy to itself, or has
 * not waited since a comparison. Readers share a copy where one for each would cost too much. A change
 * of it that is nobody's for sure is only logged, and each later reader of the class gets its own.
 *
 * @module
 */

import type { Envelope } from "../../actor/calls/envelope.ts";
import { Snapshot } from "./change_check.ts";
import type { EntityCell } from "./entity_cell.ts";
import { CHANGE_TRIED, guarded, refusal } from "./guarded_state.ts";
import { KeptState } from "./kept_parts.ts";

/** Up to this encoded size, each stream begins with its own copy, and each read-only call is compared. */
const SMALL_BYTES = 4_096;

/** The declarations of the classes in which a comparison has found a change. */
const offenders = new WeakSet<object>();

/** The views of one instance. */
export class ReaderViews {
  readonly #cell: EntityCell;
  readonly #lastViews = new WeakMap<Envelope, View>();
  #culprits: WeakSet<Envelope> | undefined = undefined;
  #common: View | undefined = undefined;

  constructor(cell: EntityCell) {
    this.#cell = cell;
  }

  /** The value of `this.state` for a reader. */
  read(reader: Envelope, stored: Uint8Array): unknown {
    const [cell, last] = [this.#cell, this.#lastViews.get(reader)];
    if (last?.stored === stored && last.admit(reader)) return last.value;
    if (last?.isChangedBy(reader, "now")) (this.#culprits ??= new WeakSet()).add(reader);
    const isNewStream = last === undefined && !cell.reads?.isRunning(reader);
    const isCheap = stored.length <= SMALL_BYTES || cell.runner.openStreams <= 1;
    const isOwn = (isNewStream && isCheap) || offenders.has(cell.home.definition);
    let view = isOwn ? undefined : this.#common;
    if (view?.stored !== stored || !view.admit(reader)) view = new View(cell, stored, reader);
    if (!isOwn) this.#common = view;
    this.#lastViews.set(reader, view);
    return view.value;
  }

  /** The error for a reader that has changed the state. What is left out is found later. */
  errorOf(reader: Envelope, when: "now" | "if due"): Error | undefined {
    const isGuilty = this.#lastViews.get(reader)?.isChangedBy(reader, when) ||
      this.#culprits?.has(reader);
    return isGuilty ? refusal() : undefined;
  }
}

/** One copy of a stored state. */
class View {
  readonly stored: Uint8Array;
  readonly #cell: EntityCell;
  readonly #kept: KeptState;
  /** The last reader, and whether there were others before. They may have kept parts. */
  #reader: Envelope;
  #isShared = false;
  /** Whether no other code has run since a comparison before the last reader's first read. */
  #isAlone = false;
  /** Whether it was read after the last reader was last checked. */
  #isRead = true;

  constructor(cell: EntityCell, stored: Uint8Array, reader: Envelope) {
    this.#cell = cell;
    this.#reader = reader;
    this.stored = stored;
    this.#kept = keptCopy(cell, stored);
    cell.home.keptViews.add(this.#kept, this);
  }

  get value(): unknown {
    return this.#kept.value;
  }

  /** Notes a read, unless the copy turns out to be changed. */
  admit(reader: Envelope): boolean {
    if (reader !== this.#reader) {
      const isFirstRun = this.#cell.reads?.uninterrupted === reader;
      const isCompared = !this.#isShared || (isFirstRun && this.stored.length <= SMALL_BYTES) ||
        this.#isDue();
      if (isCompared ? this.#kept.check() : this.#kept.isChanged) return false;
      this.#reader = reader;
      this.#isShared = true;
      this.#isAlone = isFirstRun && isCompared;
    }
    this.#isRead = true;
    return !this.#kept.isChanged;
  }

  isChangedBy(reader: Envelope, when: "now" | "if due"): boolean {
    if (reader !== this.#reader || (this.#isShared && !this.#isAlone)) return false;
    if (when === "if due" && !(this.#isRead && this.#isDue())) return this.#kept.isChanged;
    this.#isRead = this.#isAlone = false;
    return this.#kept.check();
  }

  #isDue(): boolean {
    return this.#kept.snapshot.takeTurn(this.#cell.node.clock);
  }
}

/** Its report must not keep the cell alive. */
function keptCopy({ home, label: actor }: EntityCell, stored: Uint8Array): KeptState {
  const value = home.codec.decode(stored);
  const snapshot = new Snapshot(value, "with accessors");
  return new KeptState({ value: guarded(value), snapshot }, stored.length, () => {
    offenders.add(home.definition);
    home.warn(CHANGE_TRIED, { actor, error: refusal() });
  });
}
