/**
 * Bounds the memory of request bodies together: of all that the HTTP apps of a node hold, and of
 * those that the OpenAI API is reading.
 *
 * @module
 */

import { memoryShare } from "../actors/system/options/memory_defaults.ts";
import type { ServiceHost } from "../actors/system/services/service_host.ts";
import { overLimit } from "./http_error.ts";

/** The memory that an object of a body takes, beyond its bytes on the wire. */
export const OBJECT_BYTES = 64;

/** The bytes of one body. Disposing it gives them back. */
export interface BodyShare extends Disposable {
  /** @throws {HttpError} 429: the budget is used up, or the request has ended and must stop reading. */
  take(bytes: number): void;
}

/** A limit on the bytes of many bodies. A body that is alone may exceed it. */
export class BodyBudget {
  readonly #name: string;
  readonly #maxBytes: number;
  readonly #weight: number;
  #bytes = 0;

  /** @param weight How many times each byte counts. */
  constructor(name: string, maxBytes: number, weight: number = 1) {
    this.#weight = weight;
    this.#name = name;
    this.#maxBytes = maxBytes;
  }

  /** Begins to count a body. */
  open(): BodyShare {
    let own = 0;
    let isOver = false;
    return {
      take: (bytes) => {
        const isFull = (this.#bytes + bytes) * this.#weight > this.#maxBytes && this.#bytes > own;
        if (isFull || isOver) throw overLimit(429, this.#name, this.#maxBytes);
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

/**
 * The bodies of the open requests of a node. All its clients together count as one peer. A body
 * counts twice, for the copies that are made while it is decoded and checked.
 */
export class HeldBodies extends BodyBudget {
  constructor({ limits, clock }: ServiceHost) {
    super("maxHeldBytes", Math.min(limits.maxHeldBytes, memoryShare(clock)), 2);
  }
}
