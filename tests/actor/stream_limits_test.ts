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

/** Spawns a feed on the first node, and returns its proxy on the second. */
async function remoteFeed(cluster: TestCluster) {
  await cluster.run(Feed.spawn({ system: cluster.at(0).system, name: "feed" }));
  const found = cluster.at(1).system.resolve("feed", { timeoutMs: 5_000 });
  return (await cluster.run(found)).asType(Feed);
}
