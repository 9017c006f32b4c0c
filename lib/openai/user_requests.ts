/**
 * Bounds the open requests of each user.
 *
 * @module
 */

import { HttpError } from "../http/http_error.ts";

/** Counts open requests by the key of their user. */
export class UserRequests {
  readonly #max: number;
  readonly #open = new Map<string | undefined, number>();

  constructor(max: number) {
    this.#max = max;
  }

  /**
   * Counts a request until the returned function is called, which must happen once.
   *
   * @throws {HttpError} 429: the user has too many.
   */
  enter(userKey: string | undefined): () => void {
    const open = this.#open.get(userKey) ?? 0;
    if (open >= this.#max) {
      const message = `Cannot take the request: the user has ${open} open requests, which is ` +
        'the limit "maxRequestsPerUser"; wait until one has ended';
      throw new HttpError(429, "limit-exceeded", message, { code: "rate_limit_exceeded" });
    }
    this.#open.set(userKey, open + 1);
    return () => {
      const left = (this.#open.get(userKey) ?? 1) - 1;
      if (left > 0) this.#open.set(userKey, left);
      else this.#open.delete(userKey);
    };
  }
}
