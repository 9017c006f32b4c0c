import assert from "node:assert/strict";
import { visit } from "../../lib/actors/system/visitor.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { Desk } from "./desk.ts";

/** Three nodes, and a visitor on the machine of the last one whose only seed is the second. */
async function visited(kind: "gossip" | "head") {
  const all: pul.InitOptions[] = [];
  const cluster = await TestCluster.start(3, {
    gossip: { deadMemberRetentionMs: 10_000 },
    configure(options, index) {
      all[index] = options;
      const role = index === 0 ? { isHeadNode: true } : { headAddr: all[0]!.addr! };
      return kind === "head" ? { ...options, seeds: [], ...role } : options;
    },
  });
  await Desk.spawn({ name: "early", system: cluster.at(0).system });
  await cluster.advance(1_000);
  const options = { ...all[2], seeds: [cluster.at(1).system.addr!], logger: pul.silentLogger };
  const visitor = await cluster.run(visit(options, new AbortController().signal));
  const { system } = visitor;
  return {
    ...{ cluster, visitor, system },
    names: () =>
      system.allNamedActors().map(({ path }) => path).filter((path) => path.startsWith("actors/"))
        .join(),
    states: () => system.members().map(({ status }) => status).sort().join(),
    async [Symbol.asyncDispose]() {
      await cluster.run(system.shutdown());
      await cluster[Symbol.asyncDispose]();
    },
  };
}

for (const kind of ["gossip", "head"] as const) {
  test(`visitor (${kind}) follows the names, is no member and owns no bucket`, async () => {
    await using stage = await visited(kind);
    const { cluster, system, names } = stage;
    assert.equal(names(), "actors/early");
    await Desk.spawn({ name: "late", system: cluster.at(2).system });
    await cluster.at(0).system.stop("early");
    await cluster.until(() => names() === "actors/late");
    const writer = await cluster.run(system.queue.write("jobs", { numBuckets: 12 }));
    const { buckets } = await cluster.run(writer.stats());
    assert.ok(Object.values(buckets).every(({ nodeId }) => nodeId !== system.nodeId));
    assert.deepEqual(cluster.systems.map((one) => one.members().length), [3, 3, 3]);
  });

  test(`visitor (${kind}) outlives its seed, and forgets it when the members do`, async () => {
    await using stage = await visited(kind);
    const { cluster, states } = stage;
    cluster.kill(1);
    await cluster.until(() => states() === "alive,alive,dead");
    await cluster.until(() => states() === "alive,alive");
    assert.equal(stage.visitor.failure(), undefined);
  });
}

test("visitor asks another member while its contact is frozen", async () => {
  await using stage = await visited("gossip");
  stage.cluster.freeze(1);
  await stage.cluster.until(() => stage.states() === "alive,alive,suspect");
});

test("visitor reports that it has lost its head, and finds the next one", async () => {
  await using stage = await visited("head");
  const { cluster, visitor, system } = stage;
  cluster.kill(0);
  await cluster.until(() => visitor.failure());
  await cluster.restart(0);
  await cluster.until(() => visitor.failure() === undefined);
  assert.ok(system.members().some(({ nodeId }) => nodeId === cluster.at(0).system.nodeId));
  assert.equal(stage.names(), "");
});
