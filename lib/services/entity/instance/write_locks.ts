/**
 * A lock for each key, which makes the writes of an entity wait while an export or an import works
 * on it.
 *
 * This only avoids a conflict within one node. The check of the revision is what keeps data safe.
 *
 * @module
 */

/** The locks of one host. */
export class WriteLocks {
  /** For each key that is written or locked: resolves when the last in line has ended. */
  readonly #last = new Map<string, Promise<void>>();

  /** Waits for the running write of a key, and keeps later ones waiting until it is disposed. */
  async lock(key: string): Promise<Disposable> {
    const { earlier, leave } = this.#enter(key);
    await earlier;
    return { [Symbol.dispose]: leave };
  }

  /** Runs a write, at once if its key is not locked. */
  async write<R>(key: string, write: () => R | Promise<R>): Promise<R> {
    const { earlier, leave } = this.#enter(key);
    try {
      if (earlier !== undefined) await earlier;
      return await write();
    } finally {
      leave();
    }
  }

  #enter(key: string): { earlier: Promise<void> | undefined; leave: () => void } {
    const earlier = this.#last.get(key);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#last.set(key, promise);
    const leave = () => {
      if (this.#last.get(key) === promise) this.#last.delete(key);
      resolve();
    };
    return { earlier, leave };
  }
}
