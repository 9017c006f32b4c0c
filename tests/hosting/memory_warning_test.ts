/** The warning that entities or jobs are only in memory. */

import assert from "node:assert/strict";
import { TestCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";

class Counter {
  state = { count: 0 };
  add() {
    return ++this.state.count;
  }
}

function listening() {
  const warnings: string[] = [];
  const warn = (message: string) => void warnings.push(message.replace(/ and are lost.*/, ""));
  return { warnings, logger: { ...pul.silentLogger, warn } };
}

async function useBoth(system: pul.ActorSystem, options: { backend?: "memory" } = {}) {
  for (const name of ["One", "Two"]) {
    await pul.entity(Counter, { ...options, name, system }).at("a").add();
    const writer = await system.queue.write(name, options);
    await writer.put({}, { jobId: "a" });
    await system.queue.work(name, () => {});
  }
}

test("entities and jobs without a storage warn once each", async () => {
  const { warnings, logger } = listening();
  await using system = await pul.actorSystem({ logger });
  await useBoth(system);
  assert.deepEqual(warnings, ["entities are only in memory", "jobs are only in memory"]);
});

test("a job worker that starts before the queue's first writer warns too", async () => {
  const { warnings, logger } = listening();
  await using system = await pul.actorSystem({ logger });
  await system.queue.work("q", () => {});
  assert.deepEqual(warnings, []);
  await (await system.queue.write("q")).put({ id: 1 });
  await eventually(() => warnings.length === 1);
});

test("memory that was chosen, plain queues, unused classes and a TestCluster stay silent", async () => {
  const { warnings, logger } = listening();
  await using chosen = await pul.actorSystem({ logger, storage: "memory" });
  await useBoth(chosen);
  await using bare = await pul.actorSystem({ logger });
  await useBoth(bare, { backend: "memory" });
  pul.entity(Counter, { name: "Counter", system: bare });
  await (await bare.queue.write("plain")).put({ id: 1 });
  await (await bare.queue.read("plain", { group: "g" })).get();
  await using cluster = await TestCluster.start(1, { logger });
  await cluster.run(useBoth(cluster.at(0).system));
  assert.deepEqual(warnings.filter((one) => one.includes("memory")), []);
});
