/**
 * Bounds the output of a run that is not durable yet.
 *
 * @module
 */

/** At either bound, `emit` waits for the next write. */
const [MAX_ITEMS, MAX_BYTES] = [1_024, 1_048_576];

/** Only counts. The items themselves wait in the journal. */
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
    const hasRoom = this.#items < MAX_ITEMS && this.#bytes < MAX_BYTES;
    return hasRoom ? Promise.resolve() : (this.#room ??= Promise.withResolvers()).promise;
  }

  /** Lets those who wait for room go on. */
  release(): void {
    this.#room?.resolve();
    this.#room = undefined;
  }
}
