/** Where queues differ from Pulsing's on purpose. See also `options_test.ts`. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { NamedNodes } from "../cluster/named_nodes.ts";

/** A bucket in a list, with something of its own. */
function listed(own: Partial<pul.BucketStorage>): pul.BucketStorage {
  const batches: pul.StoredBatch[] = [];
  let end = 0;
  return {
    get end() {
      return end;
    },
    append({ count, bytes }) {
      batches.push({ offset: end, count, bytes });
      end += count;
    },
    read: (offset) => batches.filter((batch) => batch.offset + batch.count > offset),
    flush() {},
    commit() {},
    committed: () => 0,
    close() {},
    ...own,
  };
}

test("a get that may wait 0 ms looks once, unlike Pulsing's, which waits for ever", async () => {
  await using all = await NamedNodes.start(1);
  const reader = await all.soon(all.at(0).queue.read("q", { numBuckets: 4 }));
  const before = all.clock.now();
  assert.deepEqual(await all.soon(reader.get({ wait: true, timeoutMs: 0 })), []);
  assert.equal(all.clock.now(), before);
});

test("a get returns what is there, unlike Pulsing's, which waits for its limit", async () => {
  await using system = await pul.actorSystem({ storage: "memory" });
  const writer = await system.queue.write("q");
  const reader = await system.queue.read("q");
  const next = reader.get({ limit: 100, wait: true });
  await writer.put({ id: "only" });
  assert.deepEqual(await next, [{ id: "only" }]);
});

test("a read that fails is an error, unlike Pulsing's, which tries another one", async () => {
  const error = new pul.PulsingRuntimeError("Cannot read: it burns", { kind: "storage-failed" });
  const read = () => Promise.reject(error);
  pul.registerBackend("burning", () => listed({ read }));
  await using system = await pul.actorSystem({ storage: "memory" });
  await (await system.queue.write("q", { backend: "burning" })).put({ id: 1 });
  const reader = await system.queue.read("q");
  for (const wait of [false, true]) await assert.rejects(reader.get({ wait }), /it burns/);
});

test("nodes that never used a queue own buckets, unlike Pulsing's, where writers fail", async () => {
  await using all = await NamedNodes.start(3);
  const writer = await all.soon(all.at(0).queue.write("q", { numBuckets: 64 }));
  await all.soon(writer.put(Array.from({ length: 100 }, (_, id) => ({ id }))));
  const { buckets } = await all.soon(writer.stats());
  const owners = new Set(Object.values(buckets).map(({ nodeId }) => nodeId));
  assert.deepEqual(owners, new Set([0, 1, 2].map((index) => all.at(index).nodeId)));
});

test("a bucket that could not be opened is tried again, unlike Pulsing's, which stays dead", async () => {
  let tries = 0;
  pul.registerBackend("moody", () => {
    if (tries++ === 0) throw new Error("not now");
    return listed({});
  });
  await using system = await pul.actorSystem({ storage: "memory" });
  const options = { backend: "moody", numBuckets: 1 };
  await assert.rejects(system.queue.write("q", options), /not now/);
  const writer = await system.queue.write("q", options);
  assert.deepEqual(await writer.put({ id: 1 }), { bucketId: 0, offset: 0 });
});

test("records keep their offsets when those before are let go, unlike Pulsing's", async () => {
  await using system = await pul.actorSystem({ storage: "memory" });
  const options = { numBuckets: 1, backendOptions: { maxBytes: 10_000 } };
  const writer = await system.queue.write("q", options);
  const group = await system.queue.read("q", { group: "g" });
  const data = "x".repeat(1_000);
  for (let id = 0; id < 20; id++) {
    assert.equal((await writer.put({ id, data })).offset, id);
    assert.equal((await group.get())[0]?.id, id);
    await group.commit();
  }
  const reader = await system.queue.read("q");
  reader.setOffset(18);
  assert.deepEqual((await reader.get()).map(({ id }) => id), [18, 19]);
});
