/** The sweeps of a bucket whose storage does not delete everything at once. */

import assert from "node:assert/strict";
import { HEADER_BYTES, writeHeader } from "../../lib/services/hosting/batch_format.ts";
import { Sweep, type SweptBucket } from "../../lib/services/queue/upkeep/sweeper.ts";
import { test } from "../harness.ts";

test("a sweep goes on with the expired records that a failed or partial trim has left", async () => {
  const batches = [1_000, 1_000, 1_000, 9_900].map((putAt, offset) => {
    const bytes = new Uint8Array(HEADER_BYTES);
    writeHeader(bytes, new Uint8Array(16), offset, putAt);
    return { offset, count: 1, bytes };
  });
  const log = { start: 0, end: batches.length, read: (from: number) => batches.slice(from) };
  let isDown = true;
  const bucket = {
    log,
    host: { clock: { wallTime: () => 10_000 } },
    trim(offset: number) {
      if (isDown) return Promise.reject(new Error("down"));
      log.start = Math.min(offset, log.start + 1);
      return Promise.resolve();
    },
  } as unknown as SweptBucket;
  const sweep = new Sweep(bucket, { maxAgeMs: 5_000 }, new AbortController().signal);
  await assert.rejects(sweep.run(), /down/);
  isDown = false;
  assert.deepEqual([await sweep.run(), await sweep.run(), await sweep.run()], [true, true, false]);
  assert.equal(log.start, 3);
});
