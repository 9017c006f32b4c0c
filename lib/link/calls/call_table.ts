/**
 * The open calls of one side of a link, by id.
 *
 * @module
 */

const [FIRST_SLOTS, MOST_SLOTS] = [16, 4_096];

/**
 * A map for ids that count up by two and are soon removed again.
 *
 * A `Map` replaces its storage again and again under such use, and in V8 the old storage keeps
 * finished calls alive until a full collection. That took a third of the time of a busy link. So a
 * call lives in the slot of its id, and only goes into a `Map` when that slot is taken.
 */
export class CallTable<T> {
  #slots = emptySlots<T>(FIRST_SLOTS);
  readonly #others = new Map<number, Entry<T>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(id: number): T | undefined {
    const entry = this.#slots[this.#slotOf(id)];
    return (entry?.id === id ? entry : this.#others.get(id))?.call;
  }

  /** Adds a call whose id is not in the table. */
  add(id: number, call: T): void {
    if (2 * ++this.#size > this.#slots.length && this.#slots.length < MOST_SLOTS) {
      for (const entry of this.#renew(4 * this.#slots.length)) this.#place(entry);
    }
    this.#place({ id, call });
  }

  /** Removes and returns a call. */
  take(id: number): T | undefined {
    const call = this.get(id);
    if (call === undefined) return undefined;
    const slot = this.#slotOf(id);
    if (this.#slots[slot]?.id === id) this.#slots[slot] = undefined;
    else this.#others.delete(id);
    this.#size--;
    return call;
  }

  /** Removes and returns all calls, in the order of their ids. */
  takeAll(): readonly T[] {
    this.#size = 0;
    return this.#renew(FIRST_SLOTS).sort((one, other) => one.id - other.id).map(({ call }) => call);
  }

  #slotOf(id: number): number {
    return (id >>> 1) & (this.#slots.length - 1);
  }

  #place(entry: Entry<T>): void {
    const slot = this.#slotOf(entry.id);
    if (this.#slots[slot] === undefined) this.#slots[slot] = entry;
    else this.#others.set(entry.id, entry);
  }

  /** Begins with empty slots, and returns what the table held. */
  #renew(length: number): Entry<T>[] {
    const entries = [...this.#slots.filter((one) => one !== undefined), ...this.#others.values()];
    this.#slots = emptySlots(length);
    this.#others.clear();
    return entries;
  }
}

interface Entry<T> {
  readonly id: number;
  readonly call: T;
}

function emptySlots<T>(length: number): (Entry<T> | undefined)[] {
  return new Array(length).fill(undefined);
}
