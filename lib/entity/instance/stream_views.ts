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
  #errors: WeakMap<Envelope, Error> | undefined = undefined;
  #current: View | undefined = undefined;

  constructor(cell: EntityCell) {
    this.#cell = cell;
  }

  /** The value of `this.state` in a stream. */
  read(stream: Envelope, stored: Uint8Array): unknown {
    const last = this.#lastViews.get(stream);
    let view = this.#current;
    if (view?.stored === stored && view.reader !== stream) view.checkIfDue();
    if (view?.stored !== stored || view.isChanged) {
      const blame = (culprit: Envelope, error: Error) =>
        (this.#errors ??= new WeakMap()).set(culprit, error);
      view = this.#current = new View(this.#cell, stored, blame);
    }
    if (view !== last) last?.checkIfDue(), this.#lastViews.set(stream, view);
    view.isUrgent ||= last === undefined;
    return view.read(stream);
  }

  /** The error for a stream that has changed the state. */
  errorOf(stream: Envelope, { done }: IteratorResult<unknown>): Error | undefined {
    if (done) this.#lastViews.get(stream)?.check();
    else if (this.#current?.isRead) this.#current.checkIfDue();
    return this.#errors?.get(stream);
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
  /** Whether a stream has read the state for the first time. That comparison is never left out. */
  isUrgent = false;
  isChanged = false;
  readonly #cell: EntityCell;
  readonly #blame: (culprit: Envelope, error: Error) => void;
  readonly #snapshot: Snapshot;
  /** Whether several streams have read it: ever, and after the last comparison. */
  #isShared = false;
  #isMixed = false;
  #isScheduled = false;

  constructor(
    cell: EntityCell,
    stored: Uint8Array,
    blame: (culprit: Envelope, error: Error) => void,
  ) {
    this.#cell = cell;
    this.#blame = blame;
    this.stored = stored;
    this.bytes = stored.length;
    this.value = cell.home.codec.decode(stored);
    this.#snapshot = new Snapshot(this.value, "with accessors");
    cell.home.keptViews.add(this);
    guarded(this.value);
  }

  read(stream: Envelope): unknown {
    const isOther = stream !== (this.reader ?? stream);
    this.#isShared ||= isOther;
    this.#isMixed ||= isOther && this.isRead;
    this.reader = stream;
    this.isRead = true;
    if (!this.#isScheduled) outsideCalls(() => this.#cell.node.clock.defer(this.#checkIfRead));
    this.#isScheduled = true;
    return this.value;
  }

  /** What this leaves out is found later: at the end of a stream or at a tick, if not before. */
  checkIfDue(): void {
    if (this.isUrgent || this.#snapshot.takeTurn(this.#cell.node.clock)) this.check();
  }

  /** If any of several streams may have made the change, it is only logged. */
  check(): boolean {
    const isClear = this.isRead ? !this.#isMixed : !this.#isShared;
    this.isRead = this.isUrgent = this.#isMixed = false;
    if (this.isChanged) return true;
    if (withoutGuarding(() => this.#snapshot.surelyMatches(this.value))) return false;
    const error = refusal(this.#cell.entity);
    if (isClear && this.reader !== undefined) this.#blame(this.reader, error);
    return this.isChanged = true;
  }

  /** For a callback that runs after the last item of its stream. */
  readonly #checkIfRead = (): void => {
    this.#isScheduled = false;
    if (this.isRead) this.checkIfDue();
  };
}
