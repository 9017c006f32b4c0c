/** A sorted table in memory. */

import type { StateTable, TableChanges, TableRow } from "../storage.ts";
import { LAST_KEY } from "./typed_rows.ts";

/** A chunk with more keys is split, so an insert never moves more than these. */
const CHUNK_KEYS = 512;

/** Roughly what a row costs beside its characters. */
const ROW_BYTES = 96;

/** Keeps values in a map, and their keys in sorted chunks. */
export class MemoryTable implements StateTable {
  readonly #values = new Map<string, string>();
  /** None of them is empty. */
  readonly #chunks: string[][] = [];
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
    for (
      let [chunk, index] = this.#placeOf(from);
      chunk < this.#chunks.length;
      chunk++, index = 0
    ) {
      const keys = this.#chunks[chunk] ?? [];
      for (let key = keys[index]; key !== undefined; key = keys[++index]) {
        if (key >= to || rows.length >= limit) return rows;
        rows.push([key, this.#values.get(key) ?? ""]);
      }
    }
    return rows;
  }

  /** The rows from a key on, up to about a size; at least one if there is any. */
  page(from: string, maxBytes: number): TableRow[] {
    const rows = this.range(from, LAST_KEY, Math.ceil(maxBytes / ROW_BYTES));
    let bytes = 0;
    const over = rows.findIndex(([key, value]) => (bytes += costOf(key, value)) > maxBytes);
    return over < 0 ? rows : rows.slice(0, Math.max(1, over));
  }

  write(changes: TableChanges): void {
    for (const [key, value] of changes) {
      const old = this.#values.get(key);
      this.#bytes += costOf(key, value) - costOf(key, old);
      if (value !== undefined) {
        this.#values.set(key, value);
        if (old === undefined) this.#insert(key);
      } else if (this.#values.delete(key)) this.#remove(key);
    }
  }

  #insert(key: string): void {
    const [chunk, index] = this.#placeOf(key);
    const keys = this.#chunks[chunk] ??= [];
    keys.splice(index, 0, key);
    if (keys.length > CHUNK_KEYS) this.#chunks.splice(chunk + 1, 0, keys.splice(CHUNK_KEYS / 2));
  }

  #remove(key: string): void {
    const [chunk, index] = this.#placeOf(key);
    this.#chunks[chunk]?.splice(index, 1);
    if (this.#chunks[chunk]?.length === 0) this.#chunks.splice(chunk, 1);
  }

  /** Where a key is, or belongs. */
  #placeOf(key: string): [chunk: number, index: number] {
    const chunks = this.#chunks;
    const chunk = firstFrom(key, chunks.length - 1, (index) => chunks[index]?.at(-1));
    const keys = chunks[chunk] ?? [];
    return [chunk, firstFrom(key, keys.length, (index) => keys[index])];
  }
}

function costOf(key: string, value: string | undefined): number {
  return value === undefined ? 0 : key.length + value.length + ROW_BYTES;
}

/** The first index whose key is not below the given one, by binary search. */
function firstFrom(key: string, length: number, at: (index: number) => string | undefined): number {
  let [low, high] = [0, length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((at(middle) ?? "") < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
