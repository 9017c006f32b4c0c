/** Jobs whose storage fails, or whose bucket is open on both sides of a partition. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { Shelf } from "../simulation/shelf.ts";
import { jobCluster } from "./job_cluster.ts";

test("a job runs once, whichever write fails and whether or not it was stored", async () => {
  using shelf = new Shelf("failing", () => true);
  let [left, isStored] = [0, false];
  pul.registerBackend("failing", (opening) => {
    const storage = shelf.open(opening);
    const append = storage.append.bind(storage);
    storage.append = (batch) => {
      if (--left !== 0 || isStored) append(batch);
      if (left === 0) {
        throw new pul.PulsingRuntimeError("Cannot store: no answer", {
          kind: "storage-failed",
          retryable: true,
        });
      }
    };
    return storage;
  });
  await using at = await jobCluster("memory", { backend: "failing" });
  const reader = await at.reader({ backend: "failing" });
  await at.run(reader.take());
  for (isStored of [false, true]) {
    for (const [index, write] of ["label", "record", "lease", "outcome"].entries()) {
      left = index + 1;
      const jobId = `${write} ${isStored}`;
      const put = () => at.writer.put({}, { jobId });
      await at.run(put().catch(put));
      const taken = await at.run(reader.take({ wait: true }));
      assert.deepEqual(taken.map((job) => [job.jobId, job.attempt]), [[jobId, 1]]);
      await at.run(taken[0]!.ack());
      assert.ok(left <= 0, "a write has failed");
    }
  }
  const { records, groups } = await at.run(at.writer.stats());
  assert.deepEqual([records, groups.workers?.lag], [8, 0]);
});

test("delays and dead letters of both sides outlast a partition in memory", async () => {
  await using at = await jobCluster("memory", { retention: { deleteConsumed: true } }, 2);
  const { cluster, run } = at;
  const writers = await run(Promise.all(cluster.systems.map(async ({ queue }) => {
    await queue.work("q", () => Promise.reject("bad"), { attempts: 1 });
    return await queue.write("q");
  })));
  cluster.partition([0], [1]);
  for (const [side, writer] of writers.entries()) {
    await run(writer.put({}, { jobId: `dead ${side}` }));
    await run(writer.put({ id: side }, { delayMs: 3_600_000 }));
  }
  await cluster.advance(3_000);
  cluster.heal();
  await cluster.advance(40_000);
  const letters = await run((await run(at.queue.deadLetters("q"))).list());
  assert.deepEqual([letters.map(({ jobId }) => jobId), (await at.workers()).delayed], [[
    "dead 0",
    "dead 1",
  ], 2]);
});
