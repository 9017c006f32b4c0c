/** Reads a whole queue. */

import type { QueueReader } from "../../mod.ts";

/** Reads until no bucket has more. A single `get` leaves out the buckets that answer late. */
export async function readAll<T extends object>(reader: QueueReader<T>): Promise<T[]> {
  const records: T[] = [];
  while (true) {
    const more = await reader.get({ limit: 1_000 });
    if (more.length === 0) return records;
    records.push(...more);
  }
}
