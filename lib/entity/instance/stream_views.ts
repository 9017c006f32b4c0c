/**
 * The stored state as streams see it, and the comparisons that find what they change in it.
 *
 * A frozen object would refuse a new or a deleted property with an error of the engine, which a
 * library can swallow without a trace. So this copy is only guarded, and is compared after it was
 * read. All streams of an instance share it, until one has changed it.
 *
 * @module
 */

import type { Envelope } from "../../actor/calls/envelope.ts";
import { outsideCalls } from "../../actor/current_call.ts";
import { Snapshot } from "./change_check.ts";
import type { EntityCell } from "./entity_cell.ts";
import { guarded, refusal, withoutGuarding } from "./frozen_state.ts";
import type { KeptState } from "./kept_parts.ts";

/** The views of one instance. */
export class StreamViews {
  readonly #cell: EntityCell;
  readonly #lastViews = new WeakMap<Envelope, View>();
  readonly #errors = new WeakMap<Envelope, Error>();
  #current: View | undefined = undefined;

  constructor(cell: EntityCell) {
    this.#cell = cell;
  }

  /** The value of `this.state` in a stream. */
  read(stream: Envelope, stored: Uint8Array): unknown {
    const last = this.#lastViews.get(stream);
    let view = this.#current;
    if (view?.stored !== stored || view.isChanged || (view.reader !== stream && view.check())) {
      view = this.#current = new View(this.#cell, stored, this.#errors);
    }
    if (view !== last) last?.check(), this.#lastViews.set(stream, view);
    return view.read(stream);
  }

  /** The error for a stream that has changed the state. Items that read no state cost nothing. */
  errorOf(stream: Envelope, { done }: IteratorResult<unknown>): Error | undefined {
    const view = this.#lastViews.get(stream);
    if (done || (view?.isRead && view.reader === stream)) view?.check();
    return view && this.#errors.get(stream);
  }
}

/** One copy of a stored state. */
class View implements KeptState {
  readonly stored: Uint8Array;
  readonly value: unknown;
  readonly bytes: number;
  /** The stream that has read it last, and whether that was after the last comparison. */
  reader: Envelope | undefined = undefined;
  isRead = false;
  isChanged = false;
  readonly #cell: EntityCell;
  readonly #errors: WeakMap<Envelope, Error>;
  readonly #snapshot: Snapshot;
  #isShared = false;
  #isScheduled = false;

  constructor(cell: EntityCell, stored: Uint8Array, errors: WeakMap<Envelope, Error>) {
    this.#cell = cell;
    this.#errors = errors;
    this.stored = stored;
    this.bytes = stored.length;
    this.value = cell.home.codec.decode(stored);
    this.#snapshot = new Snapshot(this.value);
    cell.home.keptViews.add(this);
    guarded(this.value);
  }

  read(stream: Envelope): unknown {
    this.#isShared ||= stream !== (this.reader ?? stream);
    this.reader = stream;
    this.isRead = true;
    if (!this.#isScheduled) outsideCalls(() => this.#cell.node.clock.defer(this.#checkIfRead));
    this.#isScheduled = true;
    return this.value;
  }

  /** If any of several streams may have made the change, it is only logged. */
  check(): boolean {
    const suspect = this.isRead || !this.#isShared ? this.reader : undefined;
    this.isRead = false;
    if (this.isChanged) return true;
    if (withoutGuarding(() => this.#snapshot.surelyMatches(this.value))) return false;
    const error = refusal(this.#cell.entity);
    if (suspect !== undefined) this.#errors.set(suspect, error);
    return this.isChanged = true;
  }

  /** For a callback that runs after the last item of its stream. */
  readonly #checkIfRead = (): void => {
    this.#isScheduled = false;
    if (this.isRead) this.check();
  };
}
