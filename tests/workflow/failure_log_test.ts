import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import { test } from "../harness.ts";
import { fail, ONCE } from "./rig.ts";

/** A node with two workflows that fail with the name of their run. */
async function failingNode() {
  const logged: pul.LogFields[] = [];
  const warn = (message: string, fields: pul.LogFields = {}) => {
    if (/^(a workflow has|more runs have) failed/.test(message)) logged.push(fields);
  };
  const cluster = await TestCluster.start(1, {
    storage: "memory",
    logger: { ...pul.silentLogger, warn },
  });
  const { system } = cluster.at(0);
  for (const name of ["a", "b"]) {
    pul.workflow(name, (run) => run.step("embed", fail(`no ${run.id}`), ONCE), { system });
  }
  const failRuns = (name: string, from: number, count: number) =>
    Promise.all(Array.from({ length: count }, async (_, index) => {
      const run = pul.workflow(name).at(`${from + index}`, { system });
      await run.start();
      await assert.rejects(run.result());
    }));
  const counts = () => logged.filter(({ unsaid }) => unsaid);
  return Object.assign(cluster, { logged, failRuns, counts });
}

test("each failed run is in the log, with its id, its step and its error", async () => {
  await using node = await failingNode();
  await node.failRuns("a", 0, 3);
  assert.deepEqual(
    node.logged.map(({ entity, id, step, error }) => `${entity} ${id} ${step} ${error}`).sort(),
    [0, 1, 2].map((id) => `workflow-a ${id} embed#1 Error: no ${id}`),
  );
});

test("a flood of failures is counted after 100, and hides no other workflow", async () => {
  await using node = await failingNode();
  await node.failRuns("a", 0, 107);
  await node.failRuns("b", 0, 1);
  assert.equal(node.logged.length, 101);
  await node.advance(60_000);
  assert.deepEqual(node.counts(), [{ entity: "workflow-a", unsaid: 7 }]);
  await node.failRuns("a", 200, 1);
  assert.equal(node.logged.at(-1)?.id, "200");
});

test("a shutdown logs how many failures were left out", async () => {
  await using node = await failingNode();
  await node.failRuns("a", 0, 102);
  await node.stop(0);
  assert.deepEqual(node.counts(), [{ entity: "workflow-a", unsaid: 2 }]);
});
