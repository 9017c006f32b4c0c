/**
 * Bounds the memory of all request bodies that an HTTP app is reading at the same time. The OpenAI
 * API uses it for its limit `maxPendingBodyBytes`.
 *
 * @module
 */

import { overLimit } from "./http_error.ts";

/** The bytes of one body. Disposing it gives them back. */
export interface BodyShare extends Disposable {
  /** @throws {HttpError} 429: the budget is used up. */
  take(bytes: number): void;
}

/** The limit `maxPendingBodyBytes` of an app. A body that is alone may exceed it. */
export class BodyBudget {
  readonly #maxBytes: number;
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Begins to count a body. */
  open(): BodyShare {
    let own = 0;
    let isOver = false;
    return {
      take: (bytes) => {
        if (isOver) return; // a read that was running when the body timed out
        if (this.#bytes + bytes > this.#maxBytes && this.#bytes > own) {
          throw overLimit(429, "maxPendingBodyBytes", this.#maxBytes);
        }
        own += bytes;
        this.#bytes += bytes;
      },
      [Symbol.dispose]: () => {
        if (!isOver) this.#bytes -= own;
        isOver = true;
      },
    };
  }
}
