/** What happens when open streams reach the limit of an actor or of a link. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import { test } from "../harness.ts";
import { oneNode } from "./one_node.ts";

const Feed = pul.remote(
  class LimitedFeed {
    ping(): string {
      return "pong";
    }
    async *follow(): AsyncGenerator<number> {
      while (true) yield await Promise.resolve(1);
    }
  },
);

test("an actor whose streams leave no room for calls is reported once a minute", async () => {
  await using node = await oneNode({ runningCalls: 2 });
  const feed = await Feed.spawn({ system: node.system, name: "feed" });
  const first = await feed.follow();
  assert.equal(node.complaints.length, 0);
  for (const [waitMs, warnings] of [[0, 1], [1_000, 1], [60_000, 2]] as const) {
    await node.clock.advance(waitMs);
    const last = await feed.follow();
    const ping = feed.ping();
    assert.equal(node.complaints.length, warnings);
    await last.cancel();
    assert.equal(await ping, "pong");
  }
  assert.match(node.complaints.join(), /runningCalls/);
  await first.cancel();
});

for (const [side, limited] of [["producer", 0], ["reader", 1]] as const) {
  test(`the node of a ${side} warns once when a link has too many streams`, async () => {
    const warned: number[] = [];
    await using cluster = await TestCluster.start(2, {
      configure: (options, index) => {
        const warn = (message: string) => {
          if (message.includes("maxStreams")) warned.push(index);
        };
        const limits = index === limited ? { maxStreams: 1 } : {};
        return { ...options, limits, logger: { ...pul.silentLogger, warn } };
      },
    });
    const feed = await remoteFeed(cluster);
    const open = await cluster.run(feed.follow());
    assert.equal(warned.length, 0);
    for (let count = 0; count < 3; count++) {
      await assert.rejects(cluster.run(feed.follow()), { kind: "limit-exceeded" });
    }
    assert.deepEqual(warned, [limited]);
    await cluster.run(open.cancel());
  });
}

test("a stream that a link refuses does not keep its place in the actor", async () => {
  const limits = { maxStreams: 1, runningCalls: 3 };
  await using cluster = await TestCluster.start(2, { limits, logger: pul.silentLogger });
  const feed = await remoteFeed(cluster);
  const open = await cluster.run(feed.follow());
  for (let count = 0; count < 5; count++) {
    await assert.rejects(cluster.run(feed.follow()), { kind: "limit-exceeded" });
  }
  assert.equal(await cluster.run(feed.ping()), "pong");
  await cluster.run(open.cancel());
});

for (const [place, maxStreams] of [["answer", 1], ["answer", 2], ["item", 2]] as const) {
  test(`all streams inside a refused ${place} end, at maxStreams ${maxStreams}`, async () => {
    const limits = { maxStreams, runningCalls: 3 };
    await using cluster = await TestCluster.start(2, { limits, logger: pul.silentLogger });
    const open = await cluster.run((await remoteFeed(cluster)).follow());
    const { system } = cluster.at(0);
    const inner = await cluster.run(Feed.spawn({ system }));
    let cancelled = 0;
    const body = () => new ReadableStream({ cancel: () => void cancelled++ });
    const bundle = async () => ({ bodies: [body(), body(), body()], items: await inner.follow() });
    const receive = place === "answer" ? bundle : async function* () {
      yield await bundle();
    };
    await cluster.run(system.spawn({ receive }, { name: "bundles" }));
    const actor = await cluster.run(cluster.at(1).system.resolve("bundles", { timeoutMs: 5_000 }));
    const read = async () => await (await actor.ask("next") as pul.ReplyStream<unknown>).next();
    for (let count = 0; count < 3; count++) {
      await assert.rejects(cluster.run(read()), /too many are open/);
    }
    assert.equal(cancelled, 9);
    assert.equal(await cluster.run(inner.ping()), "pong");
    await cluster.run(open.cancel());
  });
}

test("a web stream that a link refuses as an argument can be sent again", async () => {
  const limits = { maxStreams: 1 };
  await using cluster = await TestCluster.start(2, { limits, logger: pul.silentLogger });
  const receive = (body: unknown) => new Response(body as ReadableStream).text();
  await cluster.run(cluster.at(0).system.spawn({ receive }, { name: "texts" }));
  const actor = await cluster.run(cluster.at(1).system.resolve("texts", { timeoutMs: 5_000 }));
  const [first, second] = [new Response("one").body, new Response("two").body];
  const sent = actor.ask(first);
  await assert.rejects(cluster.run(actor.ask(second)), { kind: "limit-exceeded", retryable: true });
  assert.equal(await cluster.run(sent), "one");
  assert.equal(await cluster.run(actor.ask(second)), "two");
});

/** Spawns a feed on the first node, and returns its proxy on the second. */
async function remoteFeed(cluster: TestCluster) {
  await cluster.run(Feed.spawn({ system: cluster.at(0).system, name: "feed" }));
  const found = cluster.at(1).system.resolve("feed", { timeoutMs: 5_000 });
  return (await cluster.run(found)).asType(Feed);
}
