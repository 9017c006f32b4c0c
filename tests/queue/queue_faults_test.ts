/** Queues: each test is named after what went wrong once. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { bucketActor, QueueBucket } from "../../lib/queue/bucket/bucket.ts";
import { bucketOf } from "../../lib/queue/record_bucket.ts";
import { findOn } from "../../lib/service/key_owners.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import { eventually, test } from "../harness.ts";
import { NamedNodes } from "../cluster/named_nodes.ts";

/** A storage that never answers a read, nor a commit. */
const stuck: pul.Backend = () => {
  const never = new Promise<never>(() => {});
  let end = 0;
  return {
    get end() {
      return end;
    },
    append: ({ count }) => void (end += count),
    read: () => never,
    flush() {},
    commit: (group) => group.startsWith("$") ? undefined : never,
    committed: () => 0,
    close() {},
  };
};

// The first one: from the second put that takes time on, the actor expects it.
test("the first put that a storage refused after a while failed instead of waiting for room", async () => {
  let tries = 0;
  pul.registerBackend("slow to refuse", async (bucket) => ({
    ...await stuck(bucket),
    async append() {
      await Promise.resolve();
      if (tries++ > 0) return;
      throw new pul.PulsingRuntimeError("Cannot store: it is full", {
        kind: "limit-exceeded",
        retryable: true,
      });
    },
    commit() {},
  }));
  await using system = await pul.actorSystem();
  await (await system.queue.write("in memory")).put({ id: 1 });
  const writer = await system.queue.write("q", { backend: "slow to refuse", numBuckets: 1 });
  const put = writer.put({ id: 1 });
  const reader = await system.queue.read("q", { group: "g" });
  reader.setOffset(1);
  await reader.commit();
  assert.equal((await put).bucketId, 0);
});

test("a put missed the commit that made room while the storage was refusing it", async () => {
  const full = Promise.withResolvers<void>();
  let isFull = true;
  pul.registerBackend("full for a while", async (bucket) => ({
    ...await stuck(bucket),
    async append() {
      await full.promise;
      if (!isFull) return;
      throw new pul.PulsingRuntimeError("Cannot store: it is full", {
        kind: "limit-exceeded",
        retryable: true,
      });
    },
    commit: (group) => void (isFull &&= group.startsWith("$")),
  }));
  await using all = await NamedNodes.start(1);
  const options = { backend: "full for a while", numBuckets: 1 };
  const writer = await all.soon(all.at(0).queue.write("q", options));
  const reader = await all.soon(all.at(0).queue.read("q", { group: "g" }));
  reader.setOffset(1);
  const put = writer.put({ id: 1 });
  await all.clock.settle();
  const commit = reader.commit(); // waits for its turn behind the put
  await all.clock.settle();
  const before = all.clock.now();
  full.resolve();
  await all.soon(Promise.all([put, commit]));
  assert.ok(all.clock.now() - before < 1_000, `${all.clock.now() - before} ms`);
});

test("a record that cannot be decoded took those of other buckets with it", async () => {
  await using system = await pul.actorSystem();
  const writer = await system.queue.write("q", { numBuckets: 2 });
  const bad = new pul.ZeroCopyDescriptor({ buffers: [new Uint8Array(4)], checksum: 1 });
  const ids = [0, 1].map((bucketId) => {
    return Array.from({ length: 99 }, (_, id) => id).find((id) => bucketOf(id, 2) === bucketId);
  });
  const [here, there] = ids;
  await writer.put([{ id: here, n: 0 }, { id: here, n: 1 }]);
  await writer.put([{ id: there, n: 2 }, { id: there, bad }, { id: there, n: 4 }]);
  const reader = await system.queue.read("q", { group: "g" });
  assert.deepEqual((await reader.get()).map(({ n }) => n), [0, 1, 2]);
  await writer.put({ id: here, n: 3 });
  for (let again = 0; again < 2; again++) {
    const error = await reader.get().catch((error) => error);
    assert.equal(error.kind, "not-decodable");
    assert.match(error.message, /record 1 of bucket 1 of queue "q".* setOffset\(2, 1\)/);
  }
  reader.setOffset(2, 1);
  assert.deepEqual((await reader.get()).map(({ n }) => n), [3, 4]);
  await reader.commit();
});

test("a reader that was told where to begin before the first writer began at 0", async () => {
  await using system = await pul.actorSystem();
  for (const choice of [{}, { group: "g" }]) {
    const name = Object.keys(choice).join() || "no group";
    const reader = await system.queue.read(name, choice);
    reader.setOffset(2);
    const writer = await system.queue.write(name, { numBuckets: 1 });
    await writer.put([1, 2, 3].map((id) => ({ id })));
    assert.deepEqual(await reader.get({ wait: true }), [{ id: 3 }]);
  }
});

test("a reader that had records waited for a bucket that did not answer", async () => {
  let reads = 0;
  pul.registerBackend("stuck after one read", async (opening) => {
    const bucket = await stuck(opening);
    const { read, append } = bucket;
    const batches: pul.StoredBatch[] = [];
    return Object.defineProperties(bucket, {
      append: {
        value: (batch: pul.RecordBatch) => {
          batches.push({ offset: bucket.end, ...batch });
          return append(batch);
        },
      },
      read: {
        value: (offset: number, limits: pul.ReadLimits) =>
          reads++ === 0 ? batches : read(offset, limits),
      },
    });
  });
  await using all = await NamedNodes.start(1);
  const options = { backend: "stuck after one read", numBuckets: 1 };
  const writer = await all.soon(all.at(0).queue.write("q", options));
  await all.soon(writer.put([1, 2, 3].map((id) => ({ id }))));
  await all.soon(writer.put({ id: 4 }));
  const reader = await all.soon(all.at(0).queue.read("q"));
  assert.equal((await all.soon(reader.get({ limit: 1 }))).length, 1);
  await all.soon(writer.put({ id: 5 }));
  const before = all.clock.now();
  assert.equal((await all.soon(reader.get({ limit: 10, wait: true }))).length, 3);
  assert.ok(all.clock.now() - before < 1_000, `${all.clock.now() - before} ms`);
  await all.soon(reader.close());
});

test("a reader waited half a minute for a bucket that did not answer, whatever its time and signal", async () => {
  pul.registerBackend("stuck", stuck);
  await using all = await NamedNodes.start(1);
  const options = { backend: "stuck", numBuckets: 1 };
  const writer = await all.soon(all.at(0).queue.write("q", options));
  await all.soon(writer.put({ id: 1 }));
  const reader = await all.soon(all.at(0).queue.read("q"));
  const before = all.clock.now();
  assert.deepEqual(await all.soon(reader.get({ wait: true, timeoutMs: 1_000 })), []);
  const given = new AbortController();
  const aborted = reader.get({ signal: given.signal });
  await all.clock.advance(100);
  given.abort(new Error("enough"));
  await assert.rejects(all.soon(aborted), /enough/);
  const closed = reader.get();
  await all.clock.advance(100);
  await all.soon(reader.close());
  assert.deepEqual(await all.soon(closed), []);
  assert.ok(all.clock.now() - before < 2_000, `${all.clock.now() - before} ms`);
});

test("a reader waited for the owner of a bucket to be found after its time was over", async () => {
  await using cluster = await TestCluster.start(2, { seed: 3 });
  const writer = await cluster.run(cluster.at(0).system.queue.write("q", { numBuckets: 8 }));
  const { buckets } = await cluster.run(writer.stats());
  assert.equal(new Set(Object.values(buckets).map(({ nodeId }) => nodeId)).size, 2);
  const reader = await cluster.run(cluster.at(0).system.queue.read("q"));
  cluster.freeze(1, 5_000);
  const before = cluster.now();
  assert.deepEqual(await cluster.run(reader.get({ wait: true, timeoutMs: 500 })), []);
  assert.ok(cluster.now() - before < 1_000, `${cluster.now() - before} ms`);
});

test("a get brought only a part when a node was busy for 50 ms; one that is frozen delays it once", async () => {
  await using cluster = await TestCluster.start(2, { seed: 3 });
  const { queue } = cluster.at(0).system;
  const writer = await cluster.run(queue.write("q", { numBuckets: 8 }));
  const records = Array.from({ length: 16 }, (_, id) => ({ id }));
  await cluster.run(writer.put(records));
  const { buckets } = await cluster.run(writer.stats());
  const here = Object.values(buckets).filter(({ nodeId }) =>
    nodeId === cluster.at(0).system.nodeId
  );
  const count = here.reduce((sum, { end }) => sum + end, 0);
  assert.ok(count > 0 && count < 16);
  const busy = await cluster.run(queue.read("q"));
  cluster.freeze(1, 50);
  assert.equal((await cluster.run(busy.get())).length, 16);
  const reader = await cluster.run(queue.read("q"));
  cluster.freeze(1, 3_000);
  const before = cluster.now();
  const taken = [];
  while (taken.length < count) taken.push(...await cluster.run(reader.get({ limit: 2 })));
  assert.ok(cluster.now() - before < 500, `${cluster.now() - before} ms`);
});

test("a commit took no notice of its time and signal", async () => {
  pul.registerBackend("stuck", stuck);
  await using all = await NamedNodes.start(1);
  const options = { backend: "stuck", numBuckets: 1 };
  await all.soon(all.at(0).queue.write("q", options));
  const reader = await all.soon(all.at(0).queue.read("q", { group: "g" }));
  reader.setOffset(3);
  const error = await all.failure(reader.commit({ timeoutMs: 100 }));
  assert.deepEqual([error.kind, Reflect.get(error, "durationMs")], ["timeout", 100]);
  await assert.rejects(reader.commit({ signal: AbortSignal.abort(new Error("no")) }), /no/);
});

test("a storage that never answered was waited for without an end", async () => {
  const never = () => new Promise<never>(() => {});
  const silent: Readonly<Record<string, pul.Backend>> = {
    put: async (bucket) => ({ ...await stuck(bucket), append: never }),
    flush: async (bucket) => ({ ...await stuck(bucket), flush: never }),
    open: never,
  };
  await using all = await NamedNodes.start(1);
  for (const [what, backend] of Object.entries(silent)) {
    pul.registerBackend(`silent ${what}`, backend);
    const before = all.clock.now();
    const use = async () => {
      const writer = await all.at(0).queue.write(what, { backend: `silent ${what}` });
      await (what === "put" ? writer.put({ id: 1 }) : writer.flush());
    };
    assert.equal((await all.failure(use())).kind, "timeout", what);
    const took = all.clock.now() - before;
    assert.ok(took >= 27_000 && took < 36_000, `${what} took ${took} ms`);
  }
});

test("two first writers made one queue with two numbers of buckets", async () => {
  await using system = await pul.actorSystem();
  await system.queue.read("q", { backend: "memory" });
  const opened = await Promise.allSettled([4, 8].map((numBuckets) => {
    return system.queue.write("q", { numBuckets });
  }));
  assert.deepEqual(opened.map(({ status }) => status), ["fulfilled", "rejected"]);
});

test("a reader of a group went on looking for it after its system was shut down", async () => {
  await using all = await NamedNodes.start(1);
  await all.soon(all.at(0).queue.write("q"));
  await all.soon(all.at(0).queue.read("q", { group: "g" }));
  await all.soon(all.at(0).shutdown());
  await all.clock.advance(5_000);
  assert.deepEqual(all.logged.filter(([level]) => level === "warn"), []);
});

test("a record that came in the moment of an abort was given to nobody", async () => {
  await using system = await pul.actorSystem();
  const writer = await system.queue.write("q", { numBuckets: 1 });
  await using reader = await system.queue.read("q", { group: "g" });
  const seen: unknown[] = [];
  for (let moment = 0; moment < 100; moment++) {
    const given = new AbortController();
    const next = reader.get({ wait: true, signal: given.signal }).catch(() => []);
    for (let trips = 0; trips < 3; trips++) await writer.stats(); // it waits by now
    await writer.put({ id: moment });
    for (let turn = 0; turn < moment; turn++) await Promise.resolve();
    given.abort();
    seen.push(...await next);
  }
  seen.push(...await reader.get());
  assert.equal(seen.length, 100);
});

test("of what both sides of a partition had stored only as much was kept as fits in one bucket", async () => {
  await using cluster = await TestCluster.start(4, { seed: 9 });
  const options = { numBuckets: 1, backendOptions: { maxBytes: 10_000 } };
  const record = (n: number) => ({ id: "one", n, data: "x".repeat(1_000) });
  const writers = await cluster.run(Promise.all([0, 3].map((index) => {
    return cluster.at(index).system.queue.write("q", options);
  })));
  cluster.partition([0, 1], [2, 3]);
  await cluster.advance(60_000);
  for (const [side, writer] of writers.entries()) {
    for (let n = 0; n < 7; n++) await cluster.run(writer.put(record(10 * side + n)));
  }
  cluster.heal();
  await cluster.advance(60_000);
  const reader = await cluster.run(cluster.at(1).system.queue.read("q"));
  const read = await cluster.run(reader.get());
  const numbers = read.map(({ n }) => Number(n)).sort((one, other) => one - other);
  assert.deepEqual(numbers, [0, 1, 2, 3, 4, 5, 6, 10, 11, 12, 13, 14, 15, 16]);
});

test("a node that used a queue as soon as it had joined began some of its buckets anew", async () => {
  await using cluster = await TestCluster.start(4, { seed: 1 });
  const records = Array.from({ length: 100 }, (_, id) => ({ id }));
  const open = (index: number) =>
    cluster.run(cluster.at(index).system.queue.write("q", { numBuckets: 32 }));
  const before = await cluster.run((await open(0)).put(records));
  await cluster.add();
  const after = await cluster.run((await open(4)).put(records));
  for (const [index, { offset }] of before.entries()) {
    assert.ok(offset < after[index]!.offset, `record ${index} is at ${after[index]!.offset}`);
  }
});

test("nodes that joined through different seeds at the same time both began a bucket", async () => {
  const transport = pul.memory(new pul.MemoryNetwork(pul.systemClock));
  const start = (port: number, ...seeds: string[]) =>
    pul.actorSystem({ addr: `127.0.0.1:${port}`, transport, seeds, logger: pul.silentLogger });
  await using one = await start(1);
  await using two = await start(2, `${one.addr}`);
  await eventually(() => one.members().length + two.members().length === 4);
  const places = await Promise.all([one, two].map(async ({ addr }, index) => {
    const system = await start(3 + index, `${addr}`);
    const writer = await system.queue.write("q", { numBuckets: 32 });
    const places = await writer.put(Array.from({ length: 100 }, (_, id) => ({ id })));
    return { system, places };
  }));
  const taken = places.flatMap(({ places }) => places.map((place) => JSON.stringify(place)));
  assert.equal(new Set(taken).size, 200);
  await Promise.all(places.map(({ system }) => system.shutdown()));
});

test("a commit that came while its bucket was given to another node counted here and not there", async () => {
  await using system = await pul.actorSystem();
  await (await system.queue.write("q", { numBuckets: 1 })).put({ id: 1 });
  const { name } = bucketActor({ queue: "q", bucketId: 0 });
  const bucket = await findOn(system, system.nodeId, name, QueueBucket);
  assert.ok(bucket !== undefined);
  for await (const { grant } of bucket.attend("g", "a reader")) {
    const left = bucket.leave(system.nodeId, 0); // no other node owns it, by what this one knows
    const committed = bucket.commit("g", grant, 1).catch((error) => error.kind);
    const isThere = new Map((await left)?.groups).get("g") === 1;
    assert.equal(await committed, isThere ? true : "not-owner");
    break;
  }
});

test("a bucket that opened only after its system had shut down was never closed", async () => {
  const [opening, open, closed] = Array.from({ length: 3 }, () => Promise.withResolvers<void>());
  pul.registerBackend("slow", async (bucket) => {
    opening!.resolve();
    await open!.promise;
    return { ...await stuck(bucket), close: () => closed!.resolve() };
  });
  await using all = await NamedNodes.start(1);
  const writer = all.at(0).queue.write("q", { backend: "slow" }).catch(({ kind }) => kind);
  await all.soon(opening!.promise);
  await all.soon(all.at(0).shutdown());
  open!.resolve();
  await all.soon(closed!.promise);
  assert.equal(await all.soon(writer), "shutdown");
});

test("a reader got no bucket any more when it could not be noted once who has it", async () => {
  let isBroken = false;
  const groups = new Map<string, number>();
  pul.registerBackend("broken", async (bucket) => ({
    ...await stuck(bucket),
    committed: (group) => groups.get(group) ?? 0,
    commit(group, offset) {
      if (isBroken) throw new Error("the disk is full");
      groups.set(group, offset);
    },
  }));
  await using all = await NamedNodes.start(1);
  const { queue } = all.at(0);
  await all.soon(queue.write("q", { backend: "broken", numBuckets: 1 }));
  const readers = [0, 1].map(() => all.soon(queue.read("q", { group: "g" })));
  const [one, other] = await Promise.all(readers);
  const [holder, next] = one!.bucketIds.length > 0 ? [one!, other!] : [other!, one!];
  isBroken = true;
  await all.soon(holder.close());
  await all.clock.advance(1_000);
  isBroken = false;
  await all.clock.advance(20_000);
  assert.deepEqual(next.bucketIds, [0]);
});

test("small records were refused because they travelled together, by links that take less", async () => {
  await using all = await NamedNodes.start(2, { limits: { maxMessageBytes: 20_000 } });
  const writer = await all.soon(all.at(0).queue.write("q", { numBuckets: 4 }));
  const records = Array.from({ length: 400 }, (_, id) => ({ id, data: "x".repeat(1_000) }));
  await all.soon(Promise.all(records.map((record) => writer.put(record))));
  for (const index of [0, 1]) {
    const reader = await all.soon(all.at(index).queue.read("q"));
    const found: unknown[] = [];
    while (found.length < records.length) found.push(...await all.soon(reader.get({ wait: true })));
    assert.equal(found.length, records.length);
  }
  await all.add({ limits: { maxMessageBytes: 20_000 } });
  await all.gossip();
  const reader = await all.soon(all.at(2).queue.read("q"));
  let count = 0;
  while (count < records.length) count += (await all.soon(reader.get({ wait: true }))).length;
});
