/** A queue with records, and a group that has committed some of them. */

import assert from "node:assert/strict";
import type { QueueReader } from "../../../../mod.ts";
import { type Scene, type Stage, until, VALUE } from "../scene.ts";

/** The files and subjects of this queue are named by a hash. */
export const UNUSUAL_NAME = "Returns.EU ü";

const LAYOUT = { numBuckets: 2, bucketColumn: "customer" };
/** How many records each node adds. */
const COUNT = 4;

export function declare(stage: Stage): Scene {
  const { system: { queue }, storage } = stage;
  const name = stage.name === "hashed queue" ? UNUSUAL_NAME : "sales";
  const open = () => queue.write(name, { ...LAYOUT, ...storage });

  /** Lets the group read the last records and commit, and adds more. */
  async function takeTurn(turn: number): Promise<void> {
    await using writer = await open();
    await using group = await queue.read(name, { group: "shipping" });
    const unread = turn === 0 ? [] : recordsOf(turn - 1);
    assert.deepEqual(await readAll(group, unread.length), unread);
    await group.commit();
    await writer.put(recordsOf(turn));
    await writer.flush();
  }

  async function read(): Promise<unknown> {
    await using writer = await open();
    await using reader = await queue.read(name);
    const { buckets, numBuckets, bucketColumn } = await writer.stats();
    const ends = Object.values(buckets).map(({ end }) => end);
    const records = await readAll(reader, ends[0]! + ends[1]!);
    return { numBuckets, bucketColumn, ends, records };
  }

  return {
    async write() {
      await takeTurn(stage.node === "stopped" ? 0 : 1);
    },
    read,
    async finish() {
      await takeTurn(2);
      // The oldest records were stored before there were jobs, and have no time.
      await using jobs = await queue.read(name, { group: "billing" });
      const taken = new Map<unknown, number | undefined>();
      await until(async () => {
        for (const job of await jobs.take({ wait: true })) {
          taken.set(job.value.id, job.putAt);
          await job.ack();
        }
        return taken.size === 3 * COUNT;
      });
      assert.equal(taken.get(0) !== undefined, stage.has("0.1.0b"));
    },
  };
}

function recordsOf(turn: number): Record<string, unknown>[] {
  return Array.from({ length: COUNT }, (_, index) => {
    const id = turn * COUNT + index;
    return { id, customer: `customer ${id}`, ...index === 0 && { value: VALUE } };
  });
}

/** Reads so many records, and whatever comes with them. */
async function readAll(reader: QueueReader, count: number): Promise<unknown[]> {
  const records: Record<string, unknown>[] = [];
  // A bucket that answers late is not in the first result.
  await until(async () => records.push(...await reader.get()) >= count);
  return records.sort((one, other) => Number(one.id) - Number(other.id));
}
