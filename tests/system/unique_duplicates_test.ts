/** A unique actor that runs twice is reported, and one that is handed over is not. */

import assert from "node:assert/strict";
import { alertsIn } from "../../lib/operations/queries/alerts.ts";
import { ClusterPoller } from "../../lib/operations/queries/cluster_poller.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { Registrar } from "./unique_actors.ts";

const UNIQUE = { name: "tickets", unique: true } as const;

const Tickets = pul.remote(
  class Tickets {
    #last = 0;
    next() {
      return ++this.#last;
    }
    async linger() {
      await new Promise((resolve) => setTimeout(resolve, 10_000));
    }
  },
  { name: "UniqueTickets" },
);

/** A logger that keeps the fields of the warnings about duplicates. */
function noting() {
  const warnings: (pul.LogFields | undefined)[] = [];
  const warn = (message: string, fields?: pul.LogFields) => {
    if (message.includes("unique")) warnings.push(fields);
  };
  return { warnings, logger: { ...pul.silentLogger, warn } };
}

/** What `pulsing status` lists about duplicates. */
async function alertsOf(system: pul.ActorSystem): Promise<string[]> {
  const options = { query: {}, timeoutMs: 5_000, signal: new AbortController().signal };
  const snapshot = await new ClusterPoller(system, options).complete();
  return alertsIn(snapshot, 0).filter(({ title }) => title === "Duplicate actor")
    .map(({ subject, text }) => `${subject} ${text}`);
}

test("two unique actors after a block are reported once by each node, and both live", async () => {
  const { warnings, logger } = noting();
  await using cluster = await TestCluster.start(3, { logger });
  const [one, other, third] = cluster.systems as pul.ActorSystem[];
  const first = await Tickets.spawn({ ...UNIQUE, system: one });
  await cluster.advance(2_000);
  cluster.freeze(0);
  await cluster.advance(20_000);
  const second = await Tickets.spawn({ ...UNIQUE, system: other });
  cluster.thaw(0);
  await cluster.advance(120_000);
  const nodeIds = [one!.nodeId, other!.nodeId];
  assert.deepEqual(warnings.map((fields) => fields?.actor), ["actors/tickets", "actors/tickets"]);
  for (const fields of warnings) assert.deepEqual(new Set(fields?.nodeIds as []), new Set(nodeIds));
  assert.deepEqual([await first.next(), await second.next()], [1, 1]);
  const [alert = "", ...more] = await cluster.run(alertsOf(third!));
  assert.deepEqual(more, []);
  for (const part of ["tickets", one!.addr!, other!.addr!]) assert.ok(alert.includes(part), alert);

  await first.$stop();
  await cluster.advance(10_000);
  assert.deepEqual(await cluster.run(alertsOf(third!)), []);
  assert.equal(warnings.length, 2);
});

test("two unique actors after a partition are reported, though their spawners have left", async () => {
  const { warnings, logger } = noting();
  await using cluster = await TestCluster.start(4, { logger });
  cluster.partition([0, 1], [2, 3]);
  await cluster.advance(30_000);
  for (const index of [0, 2]) {
    const { system } = cluster.at(index);
    await Tickets.spawn({ ...UNIQUE, system, placement: "remote" });
    await system.shutdown();
  }
  assert.equal(warnings.length, 0);
  cluster.heal();
  await cluster.advance(120_000);
  assert.equal(warnings.length, 2);
});

test("a unique actor that is handed over, and a name with many instances, are not reported", async () => {
  for (let seed = 1; seed <= 5; seed++) {
    const { warnings, logger } = noting();
    const delay = { minMs: 0, maxMs: 100 };
    await using cluster = await TestCluster.start(4, { logger, seed, delay });
    const { systems } = cluster;
    for (const system of systems) await Tickets.spawn({ name: "many", system });
    await Tickets.spawn({ ...UNIQUE, name: "many", system: systems[0] });
    for (const system of [...systems, ...systems]) {
      const tickets = await Tickets.spawn({ ...UNIQUE, system });
      await cluster.advance(seed * 600);
      await tickets.$stop();
    }
    await Tickets.spawn({ ...UNIQUE, system: systems[0] });
    await systems[0]!.shutdown();
    await Tickets.spawn({ ...UNIQUE, system: systems[1] });
    cluster.kill(1);
    await Tickets.spawn({ ...UNIQUE, system: systems[2] });
    await cluster.advance(30_000);
    assert.deepEqual(warnings, [], `seed ${seed}`);
  }
});

test("a unique actor that finishes its calls beside its successor is not reported", async () => {
  const { warnings, logger } = noting();
  await using cluster = await TestCluster.start(2, { logger });
  const old = await Tickets.spawn({ ...UNIQUE, system: cluster.at(0).system });
  const last = old.linger();
  await cluster.advance(100);
  const stopped = old.$stop({ drain: true });
  await Tickets.spawn({ name: UNIQUE.name, system: cluster.at(1).system });
  await Promise.all([last, stopped]);
  assert.deepEqual(warnings, []);
});

test("a unique actor in a thread is reported when a plain spawn adds an instance", async () => {
  const { warnings, logger } = noting();
  const options = { addr: "127.0.0.1:0", logger, workers: 1 };
  await using one = await pul.actorSystem(options);
  await using other = await pul.actorSystem({ ...options, seeds: [one.addr!] });
  await Registrar.spawn({ ...UNIQUE, system: one, placement: "worker" });
  const asker = await Registrar.spawn({ system: one, placement: "worker" });
  await asker.get("asked");
  for (const name of ["tickets", "asked"]) await Registrar.spawn({ name, system: other });
  const named = () => new Set(warnings.map((fields) => fields?.actor));
  await eventually(() => named().size === 2, { what: "both warnings", timeoutMs: 30_000 });
  assert.equal((await alertsOf(other)).length, 2);
}, { tier: "slow" });
