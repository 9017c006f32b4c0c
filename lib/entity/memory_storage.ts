/** The backend `"memory"`. Each node has the records of its own keys, which move with them. */

import type { MovedRecord } from "./protocol.ts";
import type { DueEntity, EntityRecord, EntityStorage } from "./storage.ts";

/** Records in a map. */
export class MemoryStorage implements EntityStorage {
  readonly #records = new Map<string, MovedRecord>();
  readonly #dueAt = new Map<string, number>();

  load(key: string): MovedRecord | undefined {
    return this.#records.get(key);
  }

  revision(key: string): number {
    return this.#records.get(key)?.revision ?? 0;
  }

  store(key: string, { bytes, dueAt }: EntityRecord, expected: number): number | undefined {
    if (this.revision(key) !== expected) return undefined;
    this.adopt({ key, revision: expected + 1, bytes, dueAt });
    return expected + 1;
  }

  due(until: number): DueEntity[] {
    return dueAmong(this.#dueAt, until);
  }

  count(): number {
    return this.#records.size;
  }

  close(): void {}

  keys(): IterableIterator<string> {
    return this.#records.keys();
  }

  /** Takes the record of another node. If both have one, that with more writes wins. */
  adopt(record: MovedRecord): void {
    const { key, revision, dueAt } = record;
    if (revision <= this.revision(key)) return;
    this.#records.set(key, record);
    if (dueAt === undefined) this.#dueAt.delete(key);
    else this.#dueAt.set(key, dueAt);
  }

  /** Forgets a record that another node has adopted. */
  remove(key: string): void {
    this.#records.delete(key);
    this.#dueAt.delete(key);
  }
}

/** The keys that are due until a time, the earliest first. */
export function dueAmong(times: ReadonlyMap<string, number>, until: number): DueEntity[] {
  const due: DueEntity[] = [];
  times.forEach((dueAt, key) => dueAt <= until && due.push({ key, dueAt }));
  return due.sort((one, other) => one.dueAt - other.dueAt);
}
