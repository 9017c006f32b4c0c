/** Retries under `overlap: "latest"` and `"replace"`, which must not follow a later run. */

import assert from "node:assert/strict";
import { hostOf } from "../../lib/actors/node/services/service_host.ts";
import { SLOTS_KEY } from "../../lib/services/entity/key.ts";
import { callRun } from "../../lib/services/workflow/messages/run_calls.ts";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { GatedRuns, limitsOf } from "./overlap_rig.ts";
import { type Body, fail, ONCE, pause, Rig } from "./rig.ts";
import { Kid, Team } from "./team.ts";

for (const overlap of ["latest", "replace"] as const) {
  test(`with "${overlap}", a retry never overwrites the work of a later run of its key`, async () => {
    await using t = await GatedRuns.start(overlap, { hosts: 2 });
    t.failing.add("a1");
    for (const id of ["a1", "a2", "a3"]) {
      await t.start(id);
      await t.go(id);
    }
    for (const options of [{}, { force: true }, { from: "end#1" }]) {
      await assert.rejects(t.rig.at("a1").retry(options), { kind: "wrong-state", message: /"a2"/ });
    }
    await assert.rejects(t.rig.at("a2").retry({ from: "end#1" }), { kind: "wrong-state" });
    await t.rig.cluster.advance(10_000);
    assert.deepEqual(await t.states("a1", "a2", "a3"), ["failed", "done", "done"]);
    assert.deepEqual(t.log, ["+a1", "+a2", "-a2", "+a3", "-a3"]);
  });

  test(`with "${overlap}", the last run of a key can be retried again and again, also after a crash`, async () => {
    await using t = await GatedRuns.start(overlap, { backend: "sqlite", storagePath: "/runs" });
    t.failing.add("a1");
    await t.start("a1", "b1");
    await t.go("a1");
    await t.rig.crash();
    t.failing.add("a1");
    await t.rig.at("a1").retry();
    await t.rig.until("failed", "a1");
    await t.rig.at("a1").retry();
    await t.rig.until("done", "a1");
  });

  for (const later of ["wait", "skip", "latest", "replace"] as const) {
    test(`a failed run with "${overlap}" does not hold up a later one with "${later}"`, async () => {
      await using t = await GatedRuns.start(overlap);
      t.failing.add("a1");
      await t.start("a1");
      await t.go("a1");
      t.limits.overlap = later;
      await t.rig.deploy(t.body);
      await t.start("a2");
      assert.deepEqual(t.log, ["+a1", "+a2"]);
      await assert.rejects(t.rig.at("a1").retry(), { kind: "wrong-state" });
    });
  }

  test(`a run with "${overlap}" that fails without a slot gives its key to a waiting run at once`, async () => {
    const limits = limitsOf(overlap);
    const body: Body = (run) => run.waitFor("go").then(fail("declined"));
    await using rig = await Rig.start(body, { concurrency: limits });
    await rig.at("a1").start();
    limits.overlap = "wait";
    await rig.deploy(body);
    await rig.at("a2").start();
    await rig.cluster.advance(10_000);
    await rig.at("a1").send("go");
    await rig.cluster.advance(1_000);
    assert.equal((await rig.at("a1").status()).state, "failed");
    assert.equal((await rig.at("a2").status()).state, "waiting");
  });

  test(`with "${overlap}", deleteAll deletes failed runs that have kept their keys`, async () => {
    await using t = await GatedRuns.start(overlap);
    for (const id of ["a1", "b1"]) t.failing.add(id);
    await t.start("a1", "b1");
    await t.go("a1", "b1");
    await t.rig.runs.deleteAll({ state: "failed", system: t.rig.cluster.at(0).system });
    await t.start("a2");
    assert.deepEqual(await t.states("a1", "b1", "a2"), ["not-started", "not-started", "waiting"]);
  });

  test(`with "${overlap}", a failed run leaves nothing at the limiter when it is deleted or expires`, async () => {
    await using t = await GatedRuns.start(overlap, { keepMs: 60_000 });
    const holderOf = (argument: string) =>
      callRun(hostOf(t.rig.cluster.at(0).system), {
        to: { workflow: "w", id: SLOTS_KEY },
        method: "holderOf",
        argument,
      });
    for (const id of ["a1", "b1"]) t.failing.add(id);
    await t.start("a1", "b1");
    await t.go("a1", "b1");
    await t.rig.at("a1").$delete();
    await t.rig.cluster.advance(70_000);
    assert.deepEqual(await t.states("a1", "b1"), ["not-started", "not-started"]);
    for (const key of ["a", "b"]) assert.equal(await t.rig.cluster.run(holderOf(key)), undefined);
  });

  test(`with "${overlap}", a failed run holds up no later one after the limiter has lost its holder`, async () => {
    const body: Body = (run) => run.waitFor("go").then(() => run.step("pay", fail("no"), ONCE));
    await using rig = await Rig.start(body, { concurrency: limitsOf(overlap) });
    const { system } = rig.cluster.at(0);
    await rig.at("a1").start();
    await rig.cluster.advance(5_000);
    await rig.cluster.run(pul.entity("workflow-w").at(SLOTS_KEY, { system }).$delete());
    await rig.at("a1").send("go");
    await rig.until("failed", "a1");
    await rig.cluster.advance(5_000);
    await rig.at("a2").start();
    await rig.until("waiting", "a2");
  });

  test(`with "${overlap}", the retry of a parent continues the child that its failure has cancelled`, async () => {
    let calls = 0;
    const check = () => pause(1_000).then(++calls === 1 ? fail("down") : undefined);
    await using team = await Team.start({
      parent: (run) => Promise.all([run.child("sync", Kid), run.step("check", check, ONCE)]),
      kid: { body: (run) => run.waitFor("go"), concurrency: { perKey: 1, overlap } },
    });
    const parent = await team.started("parent");
    await team.until(team.kid("sync#1"), "cancelled");
    await parent.retry();
    await team.until(team.kid("sync#1"), "waiting");
    await team.kid("sync#1").send("go");
    await team.until(parent, "done");
  });
}

test('with "latest", the retry of a parent continues a child that had not begun', async () => {
  let calls = 0;
  const check = () => pause(1_000).then(++calls === 1 ? fail("down") : undefined);
  await using team = await Team.start({
    parent: (run) =>
      Promise.all([run.child("a", Kid), run.child("b", Kid), run.step("check", check, ONCE)]),
    kid: {
      body: (run) => run.step("work", () => pause(3_000)),
      concurrency: { key: (id) => `${id}`, total: 1, perKey: 1, overlap: "latest" },
    },
  });
  const parent = await team.started("parent");
  await team.until(parent, "failed");
  await team.cluster.advance(6_000);
  await parent.retry();
  await team.until(parent, "done");
});

test('with "latest", a run that fails while another waits hands its key on for good', async () => {
  await using t = await GatedRuns.start("latest", { hosts: 2 });
  t.failing.add("a1");
  await t.start("a1");
  await t.start("a2", "a3");
  await t.go("a1");
  assert.deepEqual(t.log, ["+a1", "+a3"]);
  const refusal = { kind: "wrong-state", message: /"a3"/ };
  await assert.rejects(t.rig.at("a1").retry({ force: true }), refusal);
});
