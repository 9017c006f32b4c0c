import assert from "node:assert/strict";
import * as fc from "../../../tools/properties.ts";
import { MAX_TOPIC_HISTORY, MAX_TOPIC_HISTORY_BYTES } from "../../../../lib/base/fixed_limits.ts";
import { BatchLog } from "../../../../lib/services/topic/broker/batch_log.ts";
import { test } from "../../../harness.ts";

/** A log of batches with these numbers of messages, one batch each millisecond. */
function logOf(counts: readonly number[], bytes = 10): BatchLog {
  const log = new BatchLog();
  counts.forEach((count, time) => {
    log.add({ seq: 1, count, bytes: new Uint8Array(bytes) }, "session", time);
  });
  return log;
}

test("BatchLog returns the batches from a position on, within limits, but at least one", () => {
  const log = logOf([3, 1, 2]);
  const from = (position: number, messages = 100, bytes = 100) =>
    log.from(position, messages, bytes).map(({ at }) => at);
  assert.deepEqual([log.start, log.end], [0, 6]);
  assert.deepEqual(from(0), [0, 3, 4]);
  assert.deepEqual(from(2), [0, 3, 4]); // the batch that contains the position
  assert.deepEqual(from(3), [3, 4]);
  assert.deepEqual(from(6), []);
  assert.deepEqual(from(0, 4), [0, 3]);
  assert.deepEqual(from(0, 1), [0]);
  assert.deepEqual(from(0, 100, 20), [0, 3]);
  assert.deepEqual([log.since(0), log.since(1), log.since(3)], [0, 3, 6]);
  assert.deepEqual([log.bytesFrom(0), log.bytesFrom(5), log.bytesFrom(6)], [30, 10, 0]);
});

test("BatchLog keeps the messages that are needed, and a limited history", () => {
  const many = logOf(Array(MAX_TOPIC_HISTORY * 3).fill(1));
  many.release(10);
  assert.equal(many.start, 10);
  many.release(many.end);
  assert.equal(many.start, many.end - MAX_TOPIC_HISTORY);
  const large = logOf([1, 1, 1], MAX_TOPIC_HISTORY_BYTES / 2);
  large.release(3);
  assert.equal(large.start, 1);
  const huge = logOf([1], MAX_TOPIC_HISTORY_BYTES + 1);
  huge.release(1);
  assert.equal(huge.start, 1);
});

test("BatchLog: after any releases the rest is complete and in order", async () => {
  const counts = fc.array(fc.integer({ min: 1, max: 900 }), { maxLength: 30 });
  await fc.assert(fc.property(counts, fc.array(fc.nat(20_000)), (counts, releases) => {
    const log = logOf(counts);
    let released = 0;
    for (const position of releases) {
      released = Math.max(released, Math.min(position, log.end));
      log.release(released);
    }
    assert.ok(log.start <= released || log.start === log.end);
    let position = log.start;
    for (const { at, count } of log.from(log.start, Infinity, Infinity)) {
      assert.equal(at, position);
      position += count;
    }
    assert.equal(position, log.end);
  }));
});
