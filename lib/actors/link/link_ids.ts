/** Generates the ids that identify calls and streams in the frames between two nodes or threads. */

/**
 * Generates ids that never collide between the two sides: odd for the dialler, even for the
 * listener.
 */
export class LinkIds {
  readonly #isDialler: boolean;
  #last: number;

  /** @param isDialler Whether this side dialled. */
  constructor(isDialler: boolean) {
    this.#isDialler = isDialler;
    this.#last = isDialler ? -1 : 0;
  }

  /** Returns an id that no call or stream of this link has had. */
  next(): number {
    this.#last += 2;
    return this.#last;
  }

  /** Whether an id is one of those that the peer uses. */
  isPeers(id: number): boolean {
    return id > 0 && (id % 2 === 1) !== this.#isDialler;
  }
}
