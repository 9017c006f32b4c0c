/** A reader of many buckets keeps its requests open between two waits. */

import assert from "node:assert/strict";
import { ManualClock } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";

const BUCKETS = 24;

/** A reader that has waited for one record. */
async function afterOneWait(options: pul.QueueReadOptions = {}) {
  const clock = new ManualClock();
  const system = await pul.actorSystem({ storage: "memory", clock, logger: pul.silentLogger });
  const writer = await system.queue.write("q", { numBuckets: BUCKETS });
  const reader = await system.queue.read("q", options);
  const pass = async (id: number) => {
    const got = reader.get({ wait: true });
    await clock.settle();
    await writer.put({ id });
    assert.deepEqual(await got, [{ id }]);
  };
  const waiting = async () => {
    await clock.settle();
    const core = (await system.resolve("system/core")).asType(pul.SystemActor);
    const buckets = (await core.actors()).filter(({ className }) => className === "pulsing-bucket");
    return buckets.reduce((sum, { inFlight }) => sum + inFlight, 0);
  };
  await pass(0);
  const dispose = () => system.shutdown();
  return { clock, system, writer, reader, pass, waiting, [Symbol.asyncDispose]: dispose };
}

test("a reader of many buckets does not ask all of them again for each record", async () => {
  for (const options of [{}, { group: "g" }]) {
    await using at = await afterOneWait(options);
    for (let id = 1; id < 20; id++) await at.pass(id);
    const memberships = options.group === undefined ? 0 : BUCKETS + 1; // and its share
    assert.equal(await at.waiting(), memberships + BUCKETS - 1);
    await at.clock.advance(1_000);
    assert.equal(await at.waiting(), memberships);
    await at.pass(20);
  }
});

test("open requests of a reader double no record, and hide none after a reset", async () => {
  await using at = await afterOneWait();
  await at.writer.put(Array.from({ length: 50 }, (_, n) => ({ id: n + 1 })));
  assert.equal((await at.reader.get()).length, 50);
  await at.pass(51);
  at.reader.reset();
  assert.equal((await at.reader.get({ wait: true })).length, 52);
});

test("open requests end with their reader, and do not delay a shutdown", async () => {
  await using closed = await afterOneWait();
  await closed.reader.close();
  assert.equal(await closed.waiting(), 0);
  const open = await afterOneWait();
  await open.system.shutdown();
  assert.deepEqual([open.clock.now(), open.clock.pendingTimers], [closed.clock.now(), 0]);
});

test("a reader that never has to wait stops asking its empty buckets", async () => {
  await using at = await afterOneWait();
  await at.clock.advance(1_000);
  for (const open of [0, BUCKETS - 1, BUCKETS - 1]) {
    await at.writer.put({ id: 0 });
    assert.deepEqual(await at.reader.get({ wait: true }), [{ id: 0 }]);
    assert.equal(await at.waiting(), open);
  }
  await at.pass(1);
  await at.clock.advance(1_000);
  assert.equal(await at.waiting(), 0);
});
