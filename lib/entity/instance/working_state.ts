/** The field `state` and the timers of an instance, with commit and undo. */

import type { Envelope } from "../../actor/calls/envelope.ts";
import { currentEnvelope } from "../../actor/current_call.ts";
import { isSameBytes, type RecordCodec, type RecordContent } from "../record_codec.ts";
import type { StoredTimer, Timers } from "../timer_schedule.ts";
import type { RecordWriter } from "./record_writer.ts";
import { frozen, refuseChange, Snapshot } from "./change_check.ts";

/** What a state is stored with. */
export interface StateStore {
  readonly codec: RecordCodec;
  readonly writer: RecordWriter;
  /** The version of the class. */
  readonly version: number;
  onStored(content: RecordContent, revision: number): void;
}

/** Calls change the working state. A commit hands it to the writer, and streams see it once stored. */
export class WorkingState {
  timers: Timers;
  readonly #instance: { state?: unknown };
  readonly #store: StateStore;
  #committed: RecordContent;
  #snapshot: Snapshot;
  #stored: RecordContent;
  /** The stored state as streams see it; decoded when one first does. */
  #view: unknown = undefined;
  #streams: WeakSet<Envelope> | undefined = undefined;

  /** @param loaded Without it, the state that the constructor has made counts as stored. */
  constructor(instance: object, store: StateStore, loaded: RecordContent | undefined) {
    const { codec, version } = this.#store = store;
    this.#instance = instance;
    if (loaded !== undefined) this.value = codec.decode(loaded.state);
    this.#stored = loaded ?? { version, state: codec.encode(this.value), timers: [] };
    this.#committed = this.#stored;
    this.timers = this.#stored.timers;
    this.#snapshot = new Snapshot(this.value);
  }

  get value(): unknown {
    return this.#instance.state;
  }

  set value(state: unknown) {
    this.#instance.state = state;
  }

  get stored(): RecordContent {
    return this.#stored;
  }

  /**
   * Begins to store the changes, and tells whether there were any.
   *
   * @throws {PulsingRuntimeError} Kind `"not-encodable"`: nothing was committed.
   */
  commit(): boolean {
    const { codec, writer, version } = this.#store;
    const { value, timers } = this;
    const last = this.#committed;
    const isSame = this.#snapshot.matches(value);
    if (isSame && timers === last.timers && version === last.version) return false;
    const content = { version, timers, state: isSame ? last.state : codec.encode(value) };
    const isChanged = !isSameContent(content, last);
    if (isChanged) writer.write(codec.toRecord(content), (at) => this.#onStored(content, at));
    if (!isSame) this.#snapshot = new Snapshot(value);
    this.#committed = content;
    return isChanged;
  }

  /** Goes back to the last commit. */
  undo(): void {
    this.timers = this.#committed.timers;
    try {
      if (this.#snapshot.matches(this.value)) return;
    } catch { /* a getter that the call has added, which is undone with the rest */ }
    this.value = this.#store.codec.decode(this.#committed.state);
    this.#snapshot = new Snapshot(this.value);
  }

  /** Lets the code of a stream see the stored state, which it cannot change. */
  addStream(envelope: Envelope): void {
    (this.#streams ??= this.#divideField()).add(envelope);
  }

  /** Only an entity with streams pays for the accessor. */
  #divideField(): WeakSet<Envelope> {
    const streams = new WeakSet<object>();
    const isStream = () => streams.has(currentEnvelope() ?? this);
    const view = () => this.#view ??= frozen(this.#store.codec.decode(this.#stored.state));
    let working = this.value;
    Object.defineProperty(this.#instance, "state", {
      get: () => isStream() ? view() : working,
      set: (state) => working = isStream() ? refuseChange() : state,
    });
    return streams;
  }

  #onStored(content: RecordContent, revision: number): void {
    this.#stored = content;
    this.#view = undefined;
    this.#store.onStored(content, revision);
  }
}

function isSameContent(one: RecordContent, other: RecordContent): boolean {
  return one.version === other.version && isSameBytes(one.state, other.state) &&
    one.timers.length === other.timers.length &&
    one.timers.every((timer, index) => isSameTimer(timer, other.timers[index]));
}

function isSameTimer(one: StoredTimer, other: StoredTimer | undefined): boolean {
  return one.name === other?.name && one.method === other.method && one.dueAt === other.dueAt &&
    one.everyMs === other.everyMs && isSameBytes(one.args, other.args);
}
