/** Queues from other threads of a node: the node has the buckets. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { Clerk, readAll } from "./worker.ts";

test("a worker uses the queues of its node, as any other node does", async () => {
  await using system = await pul.actorSystem({ storage: "memory", workers: 2 });
  const spawn = () => Clerk.spawn({ system, placement: "worker" });
  const clerks = await Promise.all([spawn(), spawn()]);
  assert.equal(await clerks[0].put(0), 1);
  assert.equal(await clerks[1].put(1), 2);
  const writer = await system.queue.write("q");
  await writer.put({ id: 2 });
  assert.equal(await clerks[0].put(3), 4);
  assert.equal(await readAll(system.queue), 4);
});
