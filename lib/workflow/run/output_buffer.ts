/**
 * Bounds the output of a run that is not durable yet.
 *
 * @module
 */

/** With this many unwritten items, `emit` waits for the next write. */
const MAX_ITEMS = 1_024;
/** With this many unwritten bytes, it does too. */
const MAX_BYTES = 1_048_576;

/** Counts the unwritten items. The items themselves wait in the journal. */
export class OutputBuffer {
  readonly #afterWrite: (callback: () => void) => void;
  #items = 0;
  #bytes = 0;
  #room: PromiseWithResolvers<void> | undefined = undefined;

  /** @param afterWrite Asks for a write, and calls back when it is durable. */
  constructor(afterWrite: (callback: () => void) => void) {
    this.#afterWrite = afterWrite;
  }

  /** Counts an item, and resolves when there is room for another one. */
  add(bytes: number): Promise<void> {
    this.#items++;
    this.#bytes += bytes;
    this.#afterWrite(() => {
      this.#items--;
      this.#bytes -= bytes;
      this.release();
    });
    if (this.#items < MAX_ITEMS && this.#bytes < MAX_BYTES) return Promise.resolve();
    this.#room ??= Promise.withResolvers();
    return this.#room.promise;
  }

  /** Resolves the calls of `add` that wait for room. */
  release(): void {
    this.#room?.resolve();
    this.#room = undefined;
  }
}
