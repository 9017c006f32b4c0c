/**
 * The stored state as streams and read-only calls see it. No reader sees what another one changes.
 *
 * A frozen object refuses a new or a deleted property with an error of the engine, which a library can
 * swallow without a trace. So a reader gets a copy of its own, which is only guarded and is compared
 * after it was read. Where that would cost too much, readers share a frozen copy.
 *
 * @module
 */

import type { Envelope } from "../../actor/calls/envelope.ts";
import { isBuffer, objectsIn, Snapshot } from "./change_check.ts";
import type { EntityCell } from "./entity_cell.ts";
import { CHANGE_TRIED, isAboutFrozen, protect, refusal } from "./guarded_state.ts";
import { KeptState } from "./kept_parts.ts";

/** Readers share a state if a copy for each open stream of the entity would have more bytes. */
const MAX_STREAM_BYTES = 1_048_576;

/** One copy of a stored state. */
interface View {
  readonly stored: Uint8Array;
  readonly value: unknown;
  /** What can be changed: all of a reader's own copy, and the bytes and errors of a frozen one. */
  readonly kept: KeptState;
  readonly isFrozen: boolean;
  /** Whether it was read after it was last compared. */
  isRead: boolean;
}

/** The views of one instance. */
export class ReaderViews {
  readonly #cell: EntityCell;
  readonly #lastViews = new WeakMap<Envelope, View>();
  #culprits: WeakSet<Envelope> | undefined = undefined;
  #frozen: View | undefined = undefined;

  constructor(cell: EntityCell) {
    this.#cell = cell;
  }

  /** The value of `this.state` for a reader. */
  read(reader: Envelope, stored: Uint8Array): unknown {
    let view = this.#lastViews.get(reader);
    if (view?.stored !== stored) {
      if (this.#isChanged(view, "now")) (this.#culprits ??= new WeakSet()).add(reader);
      this.#lastViews.set(reader, view = this.#viewOf(stored));
    }
    view.isRead = true;
    return view.value;
  }

  /** The error for a reader that has changed the state. What is left out is found later. */
  errorOf(reader: Envelope, when: "now" | "if due"): Error | undefined {
    const isGuilty = this.#isChanged(this.#lastViews.get(reader), when) ||
      this.#culprits?.has(reader);
    return isGuilty ? refusal() : undefined;
  }

  /** Replaces the engine's error about the frozen copy with one that says what to do. */
  explain(reader: Envelope, thrown: unknown): unknown {
    if (!this.#lastViews.get(reader)?.isFrozen || !isAboutFrozen(thrown)) return thrown;
    const error = refusal({ cause: thrown });
    this.#cell.entity.warn(CHANGE_TRIED, { error });
    return error;
  }

  #viewOf(stored: Uint8Array): View {
    const cell = this.#cell;
    const isCheap = stored.length * (cell.runner.openStreams - 1) <= MAX_STREAM_BYTES;
    if (isCheap && cell.home.keptViews.hasRoom) return newView(cell, stored, "guarded");
    if (this.#frozen?.stored === stored && !this.#frozen.kept.check()) return this.#frozen;
    return this.#frozen = newView(cell, stored, "frozen");
  }

  #isChanged(view: View | undefined, when: "now" | "if due"): boolean {
    if (view === undefined || view.isFrozen) return false;
    const { kept, isRead } = view;
    if (when === "if due" && !(isRead && kept.snapshot.takeTurn(this.#cell.node.clock))) {
      return kept.isChanged;
    }
    view.isRead = false;
    return kept.check();
  }
}

/** Its report must not keep the cell alive. */
function newView(
  { home, label: actor }: EntityCell,
  stored: Uint8Array,
  how: "guarded" | "frozen",
): View {
  const [value, isFrozen] = [home.codec.decode(stored), how === "frozen"];
  const open = isFrozen ? unfrozenParts(value) : value;
  const watched = { value: open, snapshot: new Snapshot(open, "with accessors") };
  const report = () => home.warn(CHANGE_TRIED, { actor, error: refusal() });
  const kept = new KeptState(watched, stored.length, report);
  const view = { stored, value: protect(value, how), kept, isFrozen, isRead: true };
  if (!isFrozen) home.keptViews.add(kept, view);
  return view;
}

function unfrozenParts(value: unknown): object[] {
  const parts = Array.from(objectsIn(value), ([part]) => part);
  return parts.filter((part) => isBuffer(part) || part instanceof Error);
}
