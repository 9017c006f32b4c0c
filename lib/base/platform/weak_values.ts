/** A cache whose entries last only as long as something else holds their values. */

/** Gives the same object for a key, for as long as anybody could tell it from a new one. */
export class WeakValues<V extends object> {
  readonly #entries = new Map<string, WeakRef<V>>();
  readonly #collected = new FinalizationRegistry<string>((key) => {
    // The key may have a new value by now.
    if (this.#entries.get(key)?.deref() === undefined) this.#entries.delete(key);
  });

  /** Returns the value of a key. Without one, it keeps and returns the result of `make`. */
  obtain(key: string, make: () => V): V {
    const known = this.#entries.get(key)?.deref();
    if (known !== undefined) return known;
    const value = make();
    this.#entries.set(key, new WeakRef(value));
    this.#collected.register(value, key);
    return value;
  }
}
