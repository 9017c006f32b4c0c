/**
 * The items that an instance has written last, so that it need not read them back.
 *
 * The cache takes a change only once its write is durable, so it never has to undo one. Like the
 * stored state, it belongs to the revision that the instance has last written, and ends with the
 * instance. It holds encoded items, so each read decodes a copy of its own.
 *
 * Trimmed items and dropped collections are not removed: no read asks for them again, and later
 * writes push them out.
 *
 * @module
 */

import type { ItemQuery, StoredItem } from "../../storage/entity_storage.ts";
import type { ChangeSet } from "./change_set.ts";

/** The size of a full cache. Above it, the items that were written first are forgotten. */
const MAX_BYTES = 16_384;
/** A larger item is not kept, since it would push out most others. */
const MAX_ITEM_BYTES = MAX_BYTES / 2;
/** The memory that an item takes beside its bytes and its name. */
const ITEM_OVERHEAD_BYTES = 192;
/** No more items than this fit, so a large write need not be looked at as a whole. */
const MAX_ITEMS = Math.floor(MAX_BYTES / ITEM_OVERHEAD_BYTES);

/** The cache of one instance. */
export class ItemCache {
  /** By collection and key, the oldest first. A deleted entry of a map has no bytes. */
  readonly #items = new Map<string, Uint8Array | undefined>();
  #bytes = 0;

  /** An estimate of the memory that it takes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Takes the changes of a write that is durable. */
  add(changes: ChangeSet): void {
    const all = changes.toArray();
    if (all.length > MAX_ITEMS) this.#clear(); // the skipped changes may concern cached items
    for (const change of all.slice(-MAX_ITEMS)) {
      if (change.kind === "trim" || change.kind === "drop") continue;
      const name = nameOf(change.collection, change.key);
      const bytes = change.kind === "put" ? change.bytes : undefined;
      const size = sizeOf(name, bytes);
      this.#forget(name);
      if (size > MAX_ITEM_BYTES) continue;
      this.#items.set(name, bytes);
      this.#bytes += size;
    }
    if (this.#bytes > MAX_BYTES) this.#shrink();
  }

  /** Returns what the storage would answer; `undefined` unless all of that is here. */
  answer(query: ItemQuery): StoredItem[] | undefined {
    switch (query.kind) {
      case "list": {
        const items = this.range(query.collection, query.from, query.to);
        if (items.length < query.to - query.from) return undefined;
        return items.map((bytes, offset) => ({ key: query.from + offset, bytes }));
      }
      case "entry": {
        const name = nameOf(query.collection, query.key);
        if (!this.#items.has(name)) return undefined;
        const bytes = this.#items.get(name);
        return bytes === undefined ? [] : [{ key: query.key, bytes }];
      }
      case "map":
        return undefined; // the storage may have more keys in the range
      default:
        return query satisfies never;
    }
  }

  /** Returns the items of a list from `from` on, and stops before `to` or at the first gap. */
  range(collection: string, from: number, to: number): Uint8Array[] {
    const items: Uint8Array[] = [];
    for (let index = from; index < to; index++) {
      const bytes = this.#items.get(nameOf(collection, index));
      if (bytes === undefined) break;
      items.push(bytes);
    }
    return items;
  }

  #clear(): void {
    this.#items.clear();
    this.#bytes = 0;
  }

  #shrink(): void {
    for (const name of this.#items.keys()) {
      this.#forget(name);
      if (this.#bytes <= MAX_BYTES) return;
    }
  }

  #forget(name: string): void {
    const bytes = this.#items.get(name);
    if (this.#items.delete(name)) this.#bytes -= sizeOf(name, bytes);
  }
}

/** Names differ, because all ids of collections have the same length. */
function nameOf(collection: string, key: number | string): string {
  return collection + key;
}

function sizeOf(name: string, bytes: Uint8Array | undefined): number {
  return ITEM_OVERHEAD_BYTES + name.length + (bytes?.length ?? 0);
}
