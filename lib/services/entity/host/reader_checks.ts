/**
 * Finds the instances that another host has replaced while they have only readers, such as open
 * streams. No call checks their revision, so the host does that once a second.
 *
 * @module
 */

import { sleep } from "../../../base/platform/clock.ts";
import type { MarkingStorage } from "../storage/entity_storage.ts";
import type { EntityHost } from "./entity_host.ts";

/** The checks of one round are spread over at most this many batches. */
const MAX_BATCHES = 20;
/** Fewer checks are not worth a timer, and PostgreSQL answers a batch with one query. */
const MIN_BATCH = 256;

/** Checks each such instance once, spread over `roundMs`. It never rejects. */
export async function checkReaders(host: EntityHost, roundMs: number): Promise<void> {
  const storage: MarkingStorage = host.storage;
  const due = host.activators.values().filter(({ needsCheck }) => needsCheck).toArray();
  const size = Math.max(MIN_BATCH, Math.ceil(due.length / MAX_BATCHES));
  while (due.length > 0 && !host.closed.aborted) {
    const mark = storage.writeMark?.();
    for (const activator of due.splice(0, size)) activator.check(mark);
    if (due.length === 0) return;
    await sleep(host.services.clock, roundMs / MAX_BATCHES, host.closed).catch(() => {}); // closed
  }
}
