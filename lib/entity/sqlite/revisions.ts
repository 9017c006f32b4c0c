/**
 * Reads the revision of a key, which happens before nearly every call.
 *
 * Asking SQLite whether another process has written at all is cheaper than finding a row. That takes a
 * remote call from 1.5 to 1.4 times the time of a plain one (`bench/entity_bench.ts`).
 *
 * @module
 */

import type { Database, Statement } from "./file.ts";

const MAX_KNOWN = 1_024;

/** Remembers revisions until any other connection commits. */
export class Revisions {
  readonly #select: Statement;
  readonly #dataVersion: Statement & { setReturnArrays?(isOn: boolean): void } | undefined;
  readonly #known = new Map<string, number>();
  #version: unknown = undefined;

  /** @param connection Simulated nodes share one, which does not tell their commits apart. */
  constructor(database: Database, connection: "own" | "shared") {
    this.#select = database.prepare("SELECT revision FROM entities WHERE key = ?");
    this.#dataVersion = connection === "own" ? database.prepare("PRAGMA data_version") : undefined;
    // All runtimes have the method, but not all their types. Without it nothing is remembered.
    this.#dataVersion?.setReturnArrays?.(true);
  }

  /** 0 if the key has no record. */
  of(key: string): number {
    const version = this.#dataVersion?.get()?.[0] ?? NaN;
    if (version !== this.#version || this.#known.size >= MAX_KNOWN) this.#known.clear();
    this.#version = version;
    let revision = this.#known.get(key);
    if (revision === undefined) {
      this.#known.set(key, revision = Number(this.#select.get(key)?.["revision"] ?? 0));
    }
    return revision;
  }

  /** To be called for each write of this connection. */
  forget(key: string): void {
    this.#known.delete(key);
  }
}
