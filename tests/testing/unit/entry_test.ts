/** A program that imports only the entry point for tests. */

import assert from "node:assert/strict";
import { TestCluster } from "../../../lib/testing/mod.ts";
import { test } from "../../harness.ts";

test("nodes have queues and topics in a program that imports only the testing entry point", async () => {
  await using cluster = await TestCluster.start(1);
  const { queue, topic } = cluster.at(0).system;
  const writer = await cluster.run(queue.write("orders"));
  await cluster.run(writer.put({ id: 1 }));
  const orders = await cluster.run(queue.read("orders"));
  assert.equal((await cluster.run(orders.get({ limit: 1 }))).length, 1);
  await cluster.run(topic.write("news"));
});
