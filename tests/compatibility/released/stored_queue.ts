/**
 * A queue that outlives the processes that use it. Today and the release run this same file.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { QueueReader, QueueStorageOptions } from "../../../mod.ts";
import { pul } from "./package.ts";

const QUEUE = { numBuckets: 2, bucketColumn: "customer" };
const RECORDS = 30;
const WAIT = { wait: true, timeoutMs: 60_000 };

/**
 * Opens the queue, reads what it must hold, and adds records.
 *
 * @param storage Where the queue is.
 * @param turn How often this was done before, by anybody.
 * @param release The release that takes every other turn.
 */
export async function takeTurn(
  storage: QueueStorageOptions,
  turn: number,
  release: string,
): Promise<void> {
  await using system = await pul.actorSystem({ logger: pul.silentLogger });
  await using writer = await system.queue.write("orders", { ...QUEUE, ...storage });
  await using reader = await system.queue.read("orders");
  assert.deepEqual(await read(reader, turn * RECORDS), recordsOf(0, turn * RECORDS));
  await using group = await system.queue.read("orders", { group: "shipping" });
  const open = turn === 0 ? [] : recordsOf((turn - 1) * RECORDS, turn * RECORDS);
  assert.deepEqual(await read(group, open.length), open, "the group goes on after its last commit");
  await group.commit();
  await writer.put(recordsOf(turn * RECORDS, (turn + 1) * RECORDS));
  await writer.flush();
  if (system.queue.work === undefined) return; // the first release has no jobs
  // The state of jobs survives the turns of the release, and does not disturb them.
  await using jobs = await system.queue.read("orders", { group: "jobs" });
  const turnsWithJobs = release === "first" ? Math.floor(turn / 2) : turn;
  assert.equal((await jobs.stats()).groups.jobs?.dead, turnsWithJobs);
  const [job] = await jobs.take({ limit: 1, ...WAIT });
  assert.ok(job, `turn ${turn} got no job`);
  assert.equal(job.putAt === undefined, release === "first", "only that one stores no time");
  await job.fail("for the next turn");
}

function recordsOf(start: number, end: number): Record<string, unknown>[] {
  return Array.from({ length: end - start }, (_, index) => {
    const id = start + index;
    const values = [new Date(id), BigInt(id), Uint8Array.of(id), new Map([[id, "gr\u00fcn"]])];
    return { id, customer: `customer ${id % 7}`, values };
  });
}

/** Reads so many records, and whatever comes with them. */
async function read(reader: QueueReader, count: number): Promise<unknown[]> {
  const records = await reader.get();
  // A bucket that answers late is not in the first result.
  while (records.length < count) {
    const more = await reader.get(WAIT);
    assert.ok(more.length > 0, `only ${records.length} of ${count} records have arrived`);
    records.push(...more);
  }
  return records.toSorted((one, other) => Number(one.id) - Number(other.id));
}
