/**
 * The items that an import stores before the record that names them, and those that a crash has left.
 *
 * @module
 */

import { isPulsingError, PulsingRuntimeError } from "../errors.ts";
import type { EntityStorage, ItemChange } from "./storage.ts";

/** Items that were staged this long ago belong to no running import, whatever the clocks differ. */
export const ABANDONED_MS = 3_600_000;

/** What one import has staged for one key. */
export class Staging {
  /** Whether a record may name the items. */
  isNamed = false;
  readonly #storage: EntityStorage;
  readonly #key: string;
  readonly #ids = new Set<string>();

  constructor(storage: EntityStorage, key: string) {
    this.#storage = storage;
    this.#key = key;
  }

  async add(puts: readonly ItemChange[]): Promise<void> {
    await this.others();
    for (const { collection } of puts) this.#ids.add(collection);
    await this.#storage.stageItems?.(this.#key, puts);
  }

  /**
   * The collections of other imports, once this one has staged something.
   *
   * The next commit may drop them: an import that is still running cannot commit after it.
   *
   * @throws {PulsingRuntimeError} Kind `"not-owner"`: another node has dropped those of this import.
   */
  async others(): Promise<string[]> {
    if (this.#ids.size === 0 || this.#storage.stagedCollections === undefined) return [];
    const all = new Set(await this.#storage.stagedCollections(this.#key));
    if (all.isSupersetOf(this.#ids)) return [...all.difference(this.#ids)];
    throw new PulsingRuntimeError(
      `Cannot import the items of ${this.#key}: another node has deleted or imported the key`,
      { kind: "not-owner", retryable: true },
    );
  }

  /**
   * Runs after the commit. If the storage fails here, a later sweep does the rest.
   *
   * @returns `false` if the items were dropped while this node was frozen. The record is then deleted.
   */
  async finish(revision: number): Promise<boolean> {
    if (this.#ids.size === 0) return true;
    try {
      await this.others();
      await this.#storage.endStaging?.(this.#key);
    } catch (error) {
      if (isPulsingError(error, "not-owner")) {
        return !await this.#storage.delete?.(this.#key, revision);
      }
    }
    return true;
  }

  /** Drops the items, unless a record may name them. */
  async discard(): Promise<void> {
    if (this.isNamed || this.#ids.size === 0) return;
    await this.#storage.stageItems?.(this.#key, dropsOf(this.#ids));
  }
}

/** The changes that drop collections, each once. */
export function dropsOf(ids: Iterable<string>): ItemChange[] {
  return Array.from(new Set(ids), (collection) => ({ kind: "drop", collection }));
}
