/** Messages of a topic on real links: floods, and those that cannot be carried or decoded. */

import assert from "node:assert/strict";
import { setImmediate } from "node:timers";
import { ownerOf } from "../../lib/services/hosting/key_owners.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { hostOf } from "../../lib/actors/node/services/service_host.ts";

test("small messages arrive, and no reader is evicted, where links take little at once", async () => {
  const limits = { maxMessageBytes: 100_000, chunkThresholdBytes: 65_536 };
  const options = { addr: "127.0.0.1:0", limits, logger: pul.silentLogger };
  await using one = await pul.actorSystem(options);
  await using two = await pul.actorSystem({ ...options, seeds: [`${one.addr}`] });
  const names = Array.from({ length: 100 }, (_, index) => `news ${index}`);
  const topic = names.find((name) => ownerOf(hostOf(one), `topic:${name}`) === one.nodeId)!;
  const reader = await two.topic.read(topic);
  let count = 0;
  reader.onMessage(() => void count++);
  await reader.start();
  for (const system of [one, two]) {
    const writer = await system.topic.write(topic);
    await Promise.all(Array.from({ length: 300 }, () => writer.publish("x".repeat(1_000))));
  }
  await eventually(() => count === 600);
});

test("a reader that changes a message changes it for no other reader, on any node", async () => {
  const options = { addr: "127.0.0.1:0", logger: pul.silentLogger };
  await using one = await pul.actorSystem(options);
  await using two = await pul.actorSystem({ ...options, seeds: [`${one.addr}`] });
  const messageOf = (id: number) => ({ id, tags: ["new"], bytes: new Uint8Array(100_000) });
  const heard: ReturnType<typeof messageOf>[][] = [];
  for (const system of [one, one, one, two, two, two]) {
    const own: typeof heard[number] = [];
    const isSlow = heard.push(own) % 2 === 0;
    const reader = await system.topic.read<ReturnType<typeof messageOf>>("news");
    reader.onMessage(async (message) => {
      if (isSlow) await new Promise((resolve) => setImmediate(resolve));
      own.push(structuredClone(message));
      message.tags.push("seen");
      message.bytes[0] = 1;
    });
    await reader.start();
  }
  const writer = await one.topic.write("news");
  await Promise.all([1, 2, 3].map((id) => writer.publish(messageOf(id))));
  await eventually(() => heard.every(({ length }) => length === 3));
  for (const own of heard) assert.deepEqual(own, [1, 2, 3].map(messageOf));
});

test("a flood from the broker's node reaches another node while it lasts", async () => {
  const options = { addr: "127.0.0.1:0", logger: pul.silentLogger };
  await using one = await pul.actorSystem(options);
  await using two = await pul.actorSystem({ ...options, seeds: [`${one.addr}`] });
  const names = Array.from({ length: 100 }, (_, index) => `news ${index}`);
  const topic = names.find((name) => ownerOf(hostOf(one), `topic:${name}`) === one.nodeId)!;
  const most = 500_000;
  const reader = await two.topic.read(topic, { outboxCapacity: most });
  const heard: unknown[] = [];
  reader.onMessage((message) => void heard.push(message));
  await reader.start();
  const writer = await one.topic.write(topic);
  let sent = 0;
  while (heard.length < 1_000 && sent < most) await writer.publish(sent++);
  assert.ok(sent < most);
  await eventually(() => heard.length === sent);
  assert.ok(heard.every((message, index) => message === index));
});

// Promise in reference/queues.md: Messages that cannot be delivered
test("a message above the limit of a reader's node does not cut the link to it", async () => {
  const options = { addr: "127.0.0.1:0", logger: pul.silentLogger };
  const limits = { maxMessageBytes: 200_000, chunkThresholdBytes: 65_536 };
  await using one = await pul.actorSystem(options);
  await using two = await pul.actorSystem({ ...options, limits, seeds: [`${one.addr}`] });
  const names = Array.from({ length: 100 }, (_, index) => `news ${index}`);
  const topic = names.find((name) => ownerOf(hostOf(one), `topic:${name}`) === one.nodeId)!;
  const reader = await two.topic.read(topic);
  const evicted = new Promise<pul.PulsingError>((tell) => reader.onEvicted(tell));
  const heard: unknown[] = [];
  reader.onMessage((message) => void heard.push(message));
  await reader.start();
  const writer = await one.topic.write(topic);
  await writer.publish(new Uint8Array(300_000));
  assert.match((await evicted).message, /may take only smaller ones/);
  await reader.start();
  assert.equal((await writer.publish("small", { mode: "wait-all" })).delivered, 1);
  assert.deepEqual(heard, ["small"]);
});

// Promise in reference/queues.md: Messages that cannot be delivered
test("a message that cannot be decoded evicts no reader", async () => {
  const options = { addr: "127.0.0.1:0", logger: pul.silentLogger };
  await using one = await pul.actorSystem(options);
  await using two = await pul.actorSystem({ ...options, seeds: [`${one.addr}`] });
  const heard: unknown[][] = [[], []];
  const readers: pul.TopicReader[] = [];
  for (const [index, system] of [one, two].entries()) {
    const reader = await system.topic.read("events");
    reader.onMessage((message) => void heard[index]?.push(message));
    await reader.start();
    readers.push(reader);
  }
  const writer = await one.topic.write("events");
  const damaged = new pul.ZeroCopyDescriptor({ buffers: [new Uint8Array(4)], checksum: 1 });
  const all = { mode: "wait-all" } as const;
  const results = await Promise.all(
    ["before", damaged, "after"].map((message) => writer.publish(message, all)),
  );
  assert.deepEqual(results.map(({ delivered, failed }) => [delivered, failed]), [
    [2, 0],
    [0, 2],
    [2, 0],
  ]);
  assert.deepEqual(heard, [["before", "after"], ["before", "after"]]);
  assert.deepEqual(readers.map(({ missed }) => missed), [1, 1]);
});
