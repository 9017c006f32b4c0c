/** A sorted table in memory. */

import { SortedSet } from "../../service/sorted_set.ts";
import type { StateTable, TableChanges, TableRow } from "../storage.ts";
import { LAST_KEY } from "./typed_rows.ts";

/** Roughly what a row costs beside its characters. */
const ROW_BYTES = 96;

/** Keeps values in a map, and their keys in a sorted set. */
export class MemoryTable implements StateTable {
  readonly #values = new Map<string, string>();
  readonly #keys = new SortedSet(compareKeys);
  #bytes = 0;

  /** Roughly the memory that it takes. */
  get bytes(): number {
    return this.#bytes;
  }

  get(key: string): string | undefined {
    return this.#values.get(key);
  }

  range(from: string, to: string, limit: number): TableRow[] {
    const rows: TableRow[] = [];
    for (const key of this.#keys.from(from)) {
      if (key >= to || rows.length >= limit) break;
      rows.push([key, this.#values.get(key) ?? ""]);
    }
    return rows;
  }

  /** The rows from a key on, up to about a size; at least one if there is any. */
  page(from: string, maxBytes: number): TableRow[] {
    const rows = this.range(from, LAST_KEY, Math.ceil(maxBytes / ROW_BYTES));
    let bytes = 0;
    for (const [index, [key, value]] of rows.entries()) {
      bytes += costOf(key, value);
      if (bytes > maxBytes) return rows.slice(0, Math.max(1, index));
    }
    return rows;
  }

  write(changes: TableChanges): void {
    for (const [key, value] of changes) {
      const old = this.#values.get(key);
      this.#bytes += costOf(key, value) - costOf(key, old);
      if (value !== undefined) {
        this.#values.set(key, value);
        if (old === undefined) this.#keys.add(key);
      } else if (this.#values.delete(key)) this.#keys.delete(key);
    }
  }
}

function costOf(key: string, value: string | undefined): number {
  return value === undefined ? 0 : key.length + value.length + ROW_BYTES;
}

/** Keys are ASCII, so this is the order of their bytes. */
function compareKeys(one: string, other: string): number {
  if (one < other) return -1;
  return one === other ? 0 : 1;
}
