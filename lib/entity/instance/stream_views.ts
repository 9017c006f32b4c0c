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
    if (view?.stored === stored) {
      view.isUrgent ||= last === undefined;
      view.checkBefore(stream);
    }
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
  /** Whether a stream has read it after the last comparison. */
  isRead = false;
  /** Whether the next comparison must not be left out, as around the first read of a stream. */
  isUrgent = false;
  isChanged = false;
  readonly #cell: EntityCell;
  readonly #blame: (culprit: Envelope, error: Error) => void;
  readonly #snapshot: Snapshot;
  /** The stream that has read it last, and whether others have before. They may have kept parts. */
  #reader: Envelope | undefined = undefined;
  #isShared = false;
  /** Whether, since the last comparison, the reader has changed or a comparison was left out. */
  #isUnclear = false;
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
    const isOther = stream !== (this.#reader ?? stream);
    this.#isShared ||= isOther;
    this.#isUnclear ||= isOther && this.isRead;
    this.#reader = stream;
    this.isRead = true;
    if (!this.#isScheduled) outsideCalls(() => this.#cell.node.clock.defer(this.#checkIfRead));
    this.#isScheduled = true;
    return this.value;
  }

  /** Keeps a stream from being blamed for what another one has changed before this read. */
  checkBefore(stream: Envelope): void {
    if (stream === this.#reader && (this.isRead || !this.#isShared)) return;
    const isDue = this.#snapshot.takeTurn(this.#cell.node.clock);
    if (isDue || this.isUrgent) this.check();
    else this.#isUnclear = true;
    this.isUrgent = isDue; // the comparison after the read belongs to the same turn
  }

  /** What this leaves out is found later: at the end of a stream or at a tick, if not before. */
  checkIfDue(): void {
    if (this.isUrgent || this.#snapshot.takeTurn(this.#cell.node.clock)) this.check();
    else this.#isUnclear = true;
  }

  /** If any of several streams may have made the change, it is only logged. */
  check(): boolean {
    const isClear = !this.#isShared || (this.isRead && !this.#isUnclear);
    this.isRead = this.isUrgent = this.#isUnclear = false;
    if (this.isChanged) return true;
    if (withoutGuarding(() => this.#snapshot.surelyMatches(this.value))) return false;
    const error = refusal(this.#cell.entity);
    if (isClear && this.#reader !== undefined) this.#blame(this.#reader, error);
    return this.isChanged = true;
  }

  /** For a callback that runs after the last item of its stream. */
  readonly #checkIfRead = (): void => {
    this.#isScheduled = false;
    if (this.isRead) this.checkIfDue();
  };
}
