/** Which of a topic's earlier messages are kept, and who gets them. */

import assert from "node:assert/strict";
import { TestCluster } from "../../../lib/testing/mod.ts";
import { type ActorSystem, silentLogger } from "../../../mod.ts";
import { test } from "../../harness.ts";

/** Enough topics for each node to have some of the brokers. */
const TOPICS = Array.from({ length: 12 }, (_, index) => `orders-${index}`);

async function readAll(system: ActorSystem, handle: (message: unknown) => unknown): Promise<void> {
  await Promise.all(TOPICS.map(async (topic) => {
    const reader = await system.topic.read(topic);
    reader.onMessage(handle);
    await reader.start();
  }));
}

for (const mode of ["wait-all", "fire-and-forget"] as const) {
  for (const end of ["kill", "stop"] as const) {
    test(`after a ${end}, a new reader gets no earlier ${mode} message`, async () => {
      await using cluster = await TestCluster.start(3, { logger: silentLogger });
      cluster.delay({ minMs: 5, maxMs: 5 });
      const [old, next, writing] = cluster.systems;
      const publishAll = (message: string) =>
        cluster.run(Promise.all(TOPICS.map(async (topic) => {
          await (await writing!.topic.write(topic)).publish(message, { mode });
        })));
      const heard: unknown[] = [];
      await cluster.run(readAll(old!, () => {}));
      await publishAll("earlier");
      await cluster.advance(1_000);
      await cluster[end](0);
      await cluster.run(readAll(next!, (message) => heard.push(message)));
      await publishAll("later");
      await cluster.advance(10_000);
      assert.deepEqual(heard, TOPICS.map(() => "later"));
    });
  }
}
