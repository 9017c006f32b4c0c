/** Keeps the calls of a connection in order. */

/** A waiting line. Unlike a chain of promises, it keeps nothing for those who have left it early. */
export class CallOrder {
  readonly #waiting = new Set<() => void>();

  /** `turn` resolves when all earlier ones have left, or at `leave`, which is idempotent. */
  join(): { readonly turn: Promise<void>; readonly leave: () => void } {
    const { promise: turn, resolve } = Promise.withResolvers<void>();
    if (this.#waiting.add(resolve).size === 1) resolve();
    const leave = () => {
      if (!this.#waiting.delete(resolve)) return;
      resolve();
      const [first] = this.#waiting;
      first?.();
    };
    return { turn, leave };
  }
}
