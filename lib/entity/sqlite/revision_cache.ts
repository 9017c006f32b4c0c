/**
 * Reads the revision of a key, which happens before nearly every call.
 *
 * Reading the {@link WriteCounter} instead of the database takes a remote call from 1.5 to 1.3 times
 * the time of a plain one (`bench/entity_bench.ts`).
 *
 * @module
 */

import type { Clock } from "../../world/clock.ts";
import type { Database, Statement } from "./file.ts";
import type { WriteCounter } from "./write_counter.ts";

const MAX_KNOWN = 1_024;

/** Other programs, such as the `sqlite3` shell, do not count their writes. */
const MAX_AGE_MS = 100;

/** Remembers revisions until any node begins to write. */
export class RevisionCache {
  readonly #select: Statement;
  readonly #counter: WriteCounter | undefined;
  readonly #clock: Clock;
  readonly #known = new Map<string, number>();
  #count: number | undefined = undefined;
  #expiresAt = -Infinity;

  /** @param counter Without it, nothing is remembered. */
  constructor(database: Database, counter: WriteCounter | undefined, clock: Clock) {
    this.#select = database.prepare("SELECT revision FROM entities WHERE key = ?");
    this.#counter = counter;
    this.#clock = clock;
  }

  /** 0 if the key has no record. */
  of(key: string): number {
    const count = this.#counter?.settled(); // before the query, so that no write falls in between
    if (count === undefined) return this.#query(key);
    const now = this.#clock.now();
    if (count !== this.#count || now >= this.#expiresAt || this.#known.size >= MAX_KNOWN) {
      this.#known.clear();
      this.#count = count;
      this.#expiresAt = now + MAX_AGE_MS;
    }
    let revision = this.#known.get(key);
    if (revision === undefined) this.#known.set(key, revision = this.#query(key));
    return revision;
  }

  #query(key: string): number {
    return Number(this.#select.get(key)?.["revision"] ?? 0);
  }
}
