/** A bound on what each client has open. */

import { overLimit } from "../../http/http_error.ts";
import type { GatewayLimits } from "../gateway_limits.ts";

/** Counts by client. It keeps nothing for a client that has nothing open. */
export class Quota {
  readonly #name: string;
  readonly #limit: number;
  readonly #counts = new Map<string, number>();

  constructor(limits: GatewayLimits, name: keyof GatewayLimits) {
    this.#name = name;
    this.#limit = limits[name];
  }

  /** How many places a client has. */
  countOf(client: string): number {
    return this.#counts.get(client) ?? 0;
  }

  /**
   * Takes a place.
   *
   * @returns Gives it back; call it once.
   * @throws {HttpError} 429: the client has no place left.
   */
  take(client: string): () => void {
    if (this.countOf(client) >= this.#limit) {
      throw overLimit(429, this.#name, this.#limit);
    }
    return this.force(client);
  }

  /** Takes a place even above the limit. */
  force(client: string): () => void {
    this.#add(client, 1);
    return () => this.#add(client, -1);
  }

  #add(client: string, change: number): void {
    const count = this.countOf(client) + change;
    if (count === 0) this.#counts.delete(client);
    else this.#counts.set(client, count);
  }
}
