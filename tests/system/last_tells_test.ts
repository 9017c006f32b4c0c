/** A shutdown in order loses no accepted tell, neither one to the node nor one from it. */

import assert from "node:assert/strict";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { TestCluster, type TestClusterOptions } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { Tally, Teller } from "./last_tells_actors.ts";

/** Two nodes have the actor "audit", and `old` shuts down. A third one sends. */
async function simulated(kind: "member" | "visitor" | "follower", handleMs = 0) {
  const warnings: string[] = [];
  const logger = { ...pul.silentLogger, warn: (text: string) => void warnings.push(text) };
  const options: TestClusterOptions = { logger, delay: { minMs: 5, maxMs: 5 } };
  const configure = ({ seeds: _, ...rest }: pul.InitOptions, index: number): pul.InitOptions =>
    index === 0 ? { ...rest, isHeadNode: true } : { ...rest, headAddr: next.addr ?? "" };
  const cluster = new TestCluster(kind === "follower" ? { ...options, configure } : options);
  const next: pul.ActorSystem = (await cluster.run(cluster.add())).system;
  const old = (await cluster.run(cluster.add())).system;
  const sender = (await cluster.run(cluster.add({ isVisitor: kind === "visitor" }))).system;
  const handled: number[] = [];
  class Audit {
    async note(id: number, _load?: Uint8Array): Promise<void> {
      if (handleMs > 0) await new Promise((resolve) => setTimeout(resolve, handleMs));
      handled.push(id);
    }
  }
  const cls = pul.remote(Audit, { concurrency: "sequential" });
  const own = await cluster.run(cls.spawn({ name: "audit", system: old }));
  const byName = await cluster.run(cls.resolve("audit", { system: sender, timeoutMs: 5_000 }));
  const fixed = (await cluster.run(sender.refer(own.$ref.actorId))).asType(Audit);
  await cluster.run(cls.spawn({ name: "audit", system: next }));
  await cluster.advance(5_000);
  const dispose = () => cluster[Symbol.asyncDispose]();
  return {
    cluster,
    old,
    own,
    sender,
    byName,
    fixed,
    handled,
    warnings,
    [Symbol.asyncDispose]: dispose,
  };
}

for (const kind of ["member", "visitor", "follower"] as const) {
  for (const way of ["byName", "fixed"] as const) {
    test(`last tells: each accepted tell of a ${kind} is handled once (${way})`, async () => {
      await using all = await simulated(kind);
      const { cluster, handled } = all;
      const accepted: number[] = [];
      let stopped = Promise.resolve();
      for (let id = 0; id < 60; id++) {
        if (id === 20) stopped = all.old.shutdown();
        const load = id % 7 === 0 ? new Uint8Array(1_000_000) : undefined;
        pul.tell(all[way]).note(id, load).then(() => accepted.push(id), (error) => {
          assert.ok(pul.isPulsingError(error) && error.retryable);
        });
        await cluster.advance(1);
      }
      await cluster.run(stopped);
      await cluster.advance(1_000);
      assert.deepEqual(handled.toSorted(), accepted.toSorted());
      assert.ok(way === "byName" ? accepted.length === 60 : accepted.length > 20);
    });
  }
}

// Promise in production.md: Rolling restart
test("last tells: a sender that never lets an actor rest is refused in time", async () => {
  await using all = await simulated("member", 25);
  const { cluster, handled } = all;
  let accepted = 0;
  let stopped = Promise.resolve();
  for (let id = 0; id < 300; id++) {
    if (id === 20) stopped = all.old.shutdown();
    pul.tell(all.fixed).note(id).then(() => accepted++, () => {});
    await cluster.advance(20);
  }
  await cluster.run(stopped);
  assert.equal(handled.length, accepted);
});

// Promise in production.md: Silent nodes
test("last tells: an idle node waits a round trip for its peers, and a second for a silent one", async () => {
  for (const [isSilent, mostMs] of [[false, 50], [true, 1_100]] as const) {
    await using all = await simulated("member");
    const { cluster, old } = all;
    if (isSilent) cluster.freeze(2);
    const beganAt = cluster.now();
    let stoppedAt = Infinity;
    await old.spawn({ receive() {}, onStop: () => void (stoppedAt = cluster.now()) });
    await cluster.run(old.shutdown());
    assert.ok(stoppedAt - beganAt <= mostMs, `${stoppedAt - beganAt} ms`);
    assert.equal(all.warnings.some((text) => text.includes("last tells")), isSilent);
    if (isSilent) cluster.thaw(2);
  }
});

test("last tells: a node that shuts down sends the tells that wait for their link", async () => {
  await using all = await simulated("follower"); // followers link only on demand
  const told = [1, 2].map((id) => pul.tell(all.fixed).note(id, new Uint8Array(3_000_000)));
  await all.cluster.run(Promise.all([all.sender.shutdown(), ...told]));
  await all.cluster.advance(100);
  assert.deepEqual(all.handled, [1, 2]);
});

/** Two real nodes, and a `Tally` on the first. */
async function real(placement: "worker" | "local") {
  const folder = await mkdtemp(join(tmpdir(), "pulsing-"));
  const report = join(folder, "count");
  const options = { addr: "127.0.0.1:0", workers: 2, limits: { shutdownTimeoutMs: 30_000 } };
  const one = await pul.actorSystem({ storage: "memory", ...options });
  const two = await pul.actorSystem({ storage: "memory", ...options, seeds: [one.addr ?? ""] });
  await Tally.spawn({ system: one, name: "tally", placement, args: [report] });
  const tally = await Tally.resolve("tally", { system: two, timeoutMs: 10_000 });
  const count = async () => Number(await readFile(report, "utf8"));
  const dispose = async () => {
    await Promise.all([one.shutdown(), two.shutdown()]);
    await rm(folder, { recursive: true });
  };
  return { one, two, tally, folder, count, [Symbol.asyncDispose]: dispose };
}

const TIMED = { tier: "timed" } as const;

for (const placement of ["local", "worker"] as const) {
  test(`last tells: a worker of another node loses none to a ${placement} actor`, async () => {
    await using all = await real(placement);
    const teller = await Teller.spawn({ system: all.two, placement: "worker" });
    const accepted = teller.untilRefused(all.tally);
    await teller.burst(all.tally, 0); // the loop has begun
    await all.one.shutdown();
    assert.equal(await all.count(), await accepted);
  }, TIMED);

  test(`last tells: large tells of a ${placement} actor leave before its node ends`, async () => {
    await using all = await real("local");
    const teller = await Teller.spawn({ system: all.two, placement });
    await teller.burstAtStop(all.tally);
    await teller.burst(all.tally, 5);
    await all.two.shutdown();
    await all.one.shutdown();
    assert.equal(await all.count(), 8);
  }, TIMED);

  for (const sender of ["local", "worker"] as const) {
    test(
      `last tells: a ${placement} actor gets those of a timer in a ${sender} actor`,
      async () => {
        await using all = await real(placement);
        const tally = await Tally.resolve("tally", { system: all.one });
        const teller = await Teller.spawn({ system: all.one, placement: sender });
        const report = join(all.folder, "accepted");
        await teller.inBackground(tally, report);
        await all.one.shutdown();
        assert.equal(await all.count(), Number(await readFile(report, "utf8")));
      },
      TIMED,
    );
  }

  test(`last tells: a ${placement} actor gets the large tells of its node's workers`, async () => {
    await using all = await real(placement);
    const tally = await Tally.resolve("tally", { system: all.one });
    const teller = await Teller.spawn({ system: all.one, placement: "worker" });
    void pul.tell(teller).burst(tally, 5);
    await all.one.shutdown();
    assert.equal(await all.count(), 5);
  }, TIMED);
}

for (const kind of ["member", "visitor", "follower"] as const) {
  test(`calls of a ${kind} by name keep their order when their actor's node shuts down`, async () => {
    await using all = await simulated(kind);
    const { cluster, handled } = all;
    const ids = Array.from({ length: 60 }, (_, id) => id);
    const pending: Promise<void>[] = [];
    for (const id of ids) {
      if (id === 20) pending.push(all.old.shutdown());
      pending.push(all.byName.note(id));
      await cluster.advance(1);
    }
    await cluster.run(Promise.all(pending));
    const fromNext = handled.slice(handled.findIndex((id) => id > 30));
    assert.deepEqual(fromNext, fromNext.toSorted((one, other) => one - other));
    assert.equal(handled.length, ids.length);
  });
}

test("last tells: those of a worker reach the entities that leave its node", async () => {
  await using all = await real("local");
  let handled = 0;
  class Noted {
    state = {};
    note(): void {
      handled++;
    }
  }
  for (const system of [all.one, all.two]) {
    pul.entity(Noted, { name: "Noted", system, backend: "memory" });
  }
  const teller = await Teller.spawn({ system: all.two, placement: "worker" });
  await teller.tellEntities(16);
  await eventually(() => handled === 16);
  void pul.tell(teller).tellEntities(16);
  await all.two.shutdown();
  assert.equal(handled, 32);
}, TIMED);

test("last tells: those that still wait when a late node closes its link reject", async () => {
  const limits = { shutdownTimeoutMs: 300, mailboxCapacity: 1, streamWindowItems: 8 };
  let logged = 0;
  const error = (_: string, fields?: pul.LogFields) => void (logged += Number(fields?.count ?? 0));
  const logger = { ...pul.silentLogger, error };
  const delay = { minMs: 25, maxMs: 25 };
  await using cluster = await TestCluster.start(2, { limits, logger, delay });
  const [old, sender] = [cluster.at(0).system, cluster.at(1).system];
  await old.spawn({ receive: () => new Promise(() => {}) }, { name: "stuck" });
  const stuck = await cluster.run(sender.resolve("stuck"));
  const tells = Promise.allSettled(Array.from({ length: 100 }, (_, id) => stuck.tell(id)));
  await cluster.advance(100);
  await cluster.stop(0);
  await cluster.run(tells);
  await cluster.stop(1);
  assert.ok(logged >= 99, `${logged} of 99 lost tells were logged`);
});

// Promise in production.md: Late tells
test("last tells: a steady sender of the node itself does not keep a mailbox full to the end", async () => {
  await using all = await simulated("member", 5);
  const { cluster, old, own, handled } = all;
  let accepted = 0;
  const send = async () => {
    for (; accepted < 10_000; accepted++) await pul.tell(own).note(accepted);
  };
  const refused = assert.rejects(send(), { kind: "shutdown" });
  await cluster.run(Promise.all([old.shutdown(), refused]));
  assert.equal(handled.length, accepted);
});

test("last tells: those that a late shutdown gives up are logged before it resolves", async () => {
  const limits = { shutdownTimeoutMs: 300, mailboxCapacity: 1, streamWindowItems: 2 };
  let logged = 0;
  const error = (_: string, fields?: pul.LogFields) => void (logged += Number(fields?.count ?? 0));
  const logger = { ...pul.silentLogger, error };
  await using cluster = await TestCluster.start(2, { limits, logger });
  const [other, old] = [cluster.at(0).system, cluster.at(1).system];
  await other.spawn({ receive: () => new Promise(() => {}) }, { name: "stuck" });
  const stuck = await cluster.run(old.resolve("stuck"));
  const tells = Promise.allSettled(Array.from({ length: 100 }, (_, id) => stuck.tell(id)));
  const loggedAtEnd = await cluster.run(old.shutdown().then(() => logged));
  const rejected = (await tells).filter(({ status }) => status === "rejected");
  assert.ok(rejected.length > 90);
  assert.equal(loggedAtEnd, rejected.length);
});

test("last tells: a shutdown that discards a backlog names the limit", async () => {
  await using all = await simulated("member", 1_000);
  for (let id = 0; id < 20; id++) await all.cluster.run(pul.tell(all.fixed).note(id));
  await all.cluster.run(all.old.shutdown());
  assert.ok(all.warnings.some((text) => /discards messages.*shutdownTimeoutMs/.test(text)));
});

test("last tells: a shutdown with time to spare does not blame the limit", async () => {
  const warnings: string[] = [];
  const logger = { ...pul.silentLogger, warn: (text: string) => void warnings.push(text) };
  await using cluster = await TestCluster.start(1, { logger });
  const { system } = cluster.at(0);
  const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));
  const busy = await system.spawn({ receive: () => pause(100) });
  const onStart = async () => {
    await pul.context().self.tell("early");
    await pause(1_000);
  };
  const starting = system.spawn({ onStart, receive() {} }).catch(() => {});
  await busy.tell("work");
  await cluster.advance(10);
  await cluster.run(Promise.all([system.shutdown(), starting]));
  assert.deepEqual(warnings.filter((text) => text.includes("shutdownTimeoutMs")), []);
});
