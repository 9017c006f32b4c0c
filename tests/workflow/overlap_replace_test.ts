/** `overlap: "replace"`: whom a new run cancels, and when it begins. */

import assert from "node:assert/strict";
import { RunController } from "../../lib/services/workflow/run/run_controller.ts";
import { hostOf } from "../../lib/actors/node/services/service_host.ts";
import { ConcurrencyLimiter } from "../../lib/services/workflow/limits/concurrency_limiter.ts";
import {
  callRunOf,
  type RunTicket,
  type RunTicketChange,
  sendChange,
} from "../../lib/services/workflow/limits/tickets.ts";
import { replaced } from "../entity/check/planting.ts";
import { test } from "../harness.ts";
import { GatedRuns, limitsOf } from "./overlap_rig.ts";
import { type Body, DAY, never, pause, Rig } from "./rig.ts";
import { Kid, stateOf, Team } from "./team.ts";

/** Long enough for the clean-up of a `GatedRuns` run. */
const CLEAN_UP_MS = 1_500;

const callerIn = ({ cluster }: Rig) => ({ services: hostOf(cluster.at(0).system), workflow: "w" });
const loseCancels = () =>
  replaced(RunController.prototype, "replace", () => Promise.reject(new Error("lost")));

// Promise in reference/workflows.md: A new run replaces the running one
test("a new run cancels the one that has its key, and begins after its clean-up", async () => {
  await using t = await GatedRuns.start("replace", { hosts: 3 });
  await t.start("a1", "b1");
  await t.start("a2");
  assert.deepEqual(t.log.slice(2), ["~a1"]);
  assert.equal((await t.rig.at("a2").status()).blockedBy, "a1");
  await t.rig.cluster.advance(CLEAN_UP_MS);
  assert.deepEqual(await t.states("a1", "a2", "b1"), ["cancelled", "waiting", "waiting"]);
  const message = /replaced by the later run "a2"/;
  await assert.rejects(t.rig.at("a1").result(), { kind: "cancelled", message });
  await t.go("a2");
  assert.deepEqual(t.log.slice(2), ["~a1", "+a2", "-a2"]);
  assert.deepEqual(t.rig.warnings, []);
});

test("of the runs that start during a clean-up, only the last begins", async () => {
  await using t = await GatedRuns.start("replace", { hosts: 2 });
  await t.start("a1");
  await t.start("a2", "a3", "a4");
  await t.rig.cluster.advance(CLEAN_UP_MS);
  assert.deepEqual(t.log, ["+a1", "~a1", "+a4"]);
  assert.match((await t.rig.at("a3").status()).error!, /replaced by the later run "a4"/);
});

test("a replacement aborts a running step, and needs no free slot for that", async () => {
  const log: string[] = [];
  const body: Body = (run) =>
    run.step("work", ({ signal }) => {
      log.push(`+${run.id}`);
      signal.addEventListener("abort", () => log.push(`~${run.id}`));
      return never();
    });
  await using rig = await Rig.start(body, { concurrency: limitsOf("replace", 1) });
  for (const id of ["a1", "a2"]) {
    await rig.at(id).start();
    await rig.cluster.advance(200);
  }
  assert.deepEqual(log, ["+a1", "~a1", "+a2"]);
});

test("a new run waits for a step that cannot be cancelled", async () => {
  const log: string[] = [];
  const body: Body = (run) =>
    run.step("pay", async () => {
      log.push(`+${run.id}`);
      await pause(2_000);
      log.push(`-${run.id}`);
    }, { cancellable: false });
  await using rig = await Rig.start(body, { concurrency: limitsOf("replace") });
  await rig.at("a1").start();
  await rig.cluster.advance(200);
  await rig.at("a2").start();
  await rig.at("a2").result();
  assert.deepEqual(log, ["+a1", "-a1", "+a2", "-a2"]);
});

test("a repeated start replaces nobody", async () => {
  await using t = await GatedRuns.start("replace");
  await t.start("a1");
  await t.start("a1", "a2");
  await t.rig.cluster.advance(CLEAN_UP_MS);
  await t.start("a1", "a2");
  assert.deepEqual(t.log, ["+a1", "~a1", "+a2"]);
});

test("a run is replaced in any round, and long after it has left memory", async () => {
  const body: Body = (run, round = 0) =>
    round < 2 ? run.continueWith(round + 1) : run.waitFor("go");
  await using rig = await Rig.start(body, { concurrency: limitsOf("replace") });
  await rig.at("a1").start();
  await rig.cluster.skip(DAY);
  await rig.at("a2").start();
  await rig.cluster.advance(500);
  assert.equal((await rig.at("a1").status()).state, "cancelled");
  assert.equal((await rig.at("a2").status()).state, "waiting");
});

// Promise in reference/workflows.md: A new run replaces the running one
test("a cancel that a crash has lost is repeated within seconds, without any call", async () => {
  await using t = await GatedRuns.start("replace");
  await t.start("a1");
  await t.rig.cluster.advance(30_000); // the limiter has no slot in use, and so rests
  {
    using _ = loseCancels();
    await t.start("a2");
    t.rig.cluster.kill(1);
  }
  await t.rig.cluster.restart(1);
  await t.rig.cluster.advance(20_000);
  assert.deepEqual(t.log, ["+a1", "~a1", "+a2"]);
});

test("nobody is cancelled for a run that was withdrawn before its cancel went out", async () => {
  await using t = await GatedRuns.start("replace");
  await t.start("a1");
  {
    using _ = loseCancels();
    await t.start("a2");
    await t.rig.at("a2").cancel();
  }
  await t.rig.cluster.advance(70_000);
  assert.deepEqual(t.log, ["+a1"]);
});

test("a late copy of a request cancels nobody, and does not hold back a real cancel", async () => {
  const sent: RunTicketChange[] = [];
  const { change } = ConcurrencyLimiter.prototype;
  using _ = replaced(ConcurrencyLimiter.prototype, "change", function (this: unknown, changes) {
    sent.push(...structuredClone(changes).filter(({ kind }) => kind === "request"));
    return change.call(this, changes);
  });
  await using t = await GatedRuns.start("replace", { hosts: 2 });
  const repeat = async () => {
    for (const late of [...sent]) await sendChange(callerIn(t.rig), late);
  };
  await t.start("a1");
  await t.go("a1");
  await t.start("a2");
  await repeat();
  await t.rig.cluster.advance(10_000);
  assert.deepEqual(t.log, ["+a1", "-a1", "+a2"]);
  {
    using _ = loseCancels();
    await t.start("a3");
    await repeat();
  }
  await t.rig.cluster.advance(10_000);
  assert.deepEqual(t.log.slice(3), ["~a2", "+a3"]);
});

test("a late copy of a cancel spares a retried run, and a new run with the same id", async () => {
  const sent: RunTicket[] = [];
  await using t = await GatedRuns.start("replace");
  await t.start("a1", "b1");
  {
    using _ = replaced(RunController.prototype, "replace", (ticket) => {
      sent.push(structuredClone(ticket));
      return Promise.resolve();
    });
    await t.start("a2", "b2");
    await t.go("a1", "b1", "b2");
  }
  await t.rig.at("a1").retry({ from: "end#1", force: true });
  await t.rig.at("b1").$delete();
  await t.start("b1");
  assert.deepEqual(new Set(sent.map(({ id }) => id)), new Set(["a1", "b1"]));
  for (const late of sent) await callRunOf(callerIn(t.rig), "replace", late);
  await t.go("a2");
  assert.deepEqual(await t.states("a1", "b1"), ["done", "waiting"]);
});

test("a retried run replaces nobody, and a later start replaces it when it gets its key", async () => {
  await using t = await GatedRuns.start("replace", { hosts: 2 });
  await t.start("a1");
  await t.go("a1");
  await t.start("a2");
  await t.rig.at("a1").retry({ from: "end#1", force: true });
  await t.rig.cluster.advance(70_000);
  assert.deepEqual(await t.states("a1", "a2"), ["queued", "waiting"]);
  await t.start("a3");
  await t.rig.cluster.advance(2 * CLEAN_UP_MS);
  assert.deepEqual(t.log, ["+a1", "-a1", "+a2", "~a2", "~a1", "+a3"]);
});

// Promise in reference/workflows.md: A new run replaces the running one
test("a paused run blocks its key although it is replaced, until its code fits again", async () => {
  await using t = await GatedRuns.start("replace");
  await t.start("a1");
  await t.rig.deploy(() => Promise.reject(new TypeError("no such field")));
  await t.start("a2");
  await t.rig.cluster.advance(70_000);
  assert.ok((await t.rig.at("a1").status()).paused);
  assert.equal((await t.rig.at("a2").status()).blockedBy, "a1");
  await t.rig.deploy(t.body);
  await t.rig.until("waiting", "a2");
  assert.deepEqual(t.log, ["+a1", "~a1", "+a2"]);
});

for (
  const [earlier, later] of [["wait", "replace"], ["latest", "replace"], ["replace", "latest"]]
) {
  test(`a run that has begun with "${earlier}" is not cancelled for one with "${later}"`, async () => {
    await using t = await GatedRuns.start(earlier as "wait");
    await t.start("a1");
    t.limits.overlap = later as "wait";
    await t.rig.deploy(t.body);
    await t.start("a2", "a3");
    await t.rig.cluster.advance(70_000);
    await t.go("a1");
    assert.deepEqual(t.log, ["+a1", "-a1", "+a3"]);
  });
}

test('a run with "wait" is not cancelled while it has its key and still lacks a slot', async () => {
  const concurrency = limitsOf("wait", 1);
  const body: Body = (run) => run.step("work", () => pause(run.id === "b1" ? 60_000 : 1));
  await using rig = await Rig.start(body, { concurrency });
  for (const id of ["b1", "a1"]) await rig.at(id).start();
  concurrency.overlap = "replace";
  await rig.crash();
  await rig.at("a2").start();
  await rig.until("done", "a2");
  assert.equal((await rig.at("a1").status()).state, "done");
});

test("a child is replaced like any run, and only a forced retry of its parent repeats it, last", async () => {
  const kid: Body = async (run) => {
    await run.step("begin", () => {});
    return await run.waitFor("go");
  };
  await using team = await Team.start({
    parent: (run) => run.child("sync", Kid),
    kid: { body: kid, concurrency: { perKey: 1, overlap: "replace" } },
  }, { hosts: 2 });
  const kidOf = (id: string) => team.at("kid", [id, "sync#1"]);
  const first = await team.started("parent", "first");
  await team.until(kidOf("first"), "waiting");
  const second = await team.started("parent", "second");
  await assert.rejects(first.result(), { kind: "cancelled" });
  await team.until(kidOf("second"), "waiting");
  await first.retry();
  await assert.rejects(first.result(), { kind: "wrong-state" });
  await first.retry({ force: true });
  await team.cluster.advance(5_000);
  assert.equal(await stateOf(kidOf("second")), "waiting");
  for (const id of ["first", "second"]) await kidOf(id).send("go", id);
  assert.deepEqual([await first.result(), await second.result()], ["first", "second"]);
});

test('with "latest" too, only a forced retry starts a replaced child anew, which replaces nobody', async () => {
  await using team = await Team.start({
    parent: (run) => run.child("sync", Kid),
    kid: { body: (run) => run.waitFor("go"), concurrency: { perKey: 1, overlap: "latest" } },
  });
  await team.started("kid", "holder");
  const parent = await team.started("parent");
  await team.until(team.kid("sync#1"), "queued");
  const later = await team.started("kid", "later");
  await assert.rejects(parent.result(), { kind: "cancelled" });
  await parent.retry();
  await assert.rejects(parent.result(), { kind: "wrong-state" });
  await parent.retry({ force: true });
  await team.cluster.advance(5_000);
  for (const run of [later, team.kid("sync#1")]) assert.equal(await stateOf(run), "queued");
});

// Promise in reference/workflows.md: A new run replaces the running one
test("a new run waits for the clean-up of the children of the run that it replaces", async () => {
  const log: string[] = [];
  const kid: Body = async (run) => {
    await run.step("begin", () => void log.push(`+${run.id[0]}`));
    await run.waitFor("go").finally(async () => {
      await run.sleep("settle", { afterMs: 1_000 });
      await run.step("undo", () => void log.push(`~${run.id[0]}`));
    });
  };
  const body: Body = (run) => run.child("sync", Kid);
  const concurrency = { perKey: 1, overlap: "replace" } as const;
  await using team = await Team.start({ parent: { body, concurrency }, kid });
  for (const id of ["first", "second"]) {
    await team.started("parent", id);
    await team.cluster.advance(2_000);
  }
  assert.deepEqual(log, ["+first", "~first", "+second"]);
});

test("a child cannot replace its own parent", async () => {
  const body: Body = (run, isChild) => isChild || run.child("sync", Kid, { args: [true] });
  const concurrency = { perKey: 1, overlap: "replace" } as const;
  await using team = await Team.start({ kid: { body, concurrency } });
  await assert.rejects((await team.started("kid")).result(), { kind: "wrong-state" });
});

for (const overlap of ["wait", "replace"] as const) {
  // Promise in teams.md: Keys take turns
  test(`tenants take turns for the slots although each document is a key ("${overlap}")`, async () => {
    const log: string[] = [];
    const body: Body = (run) => run.step("work", () => pause(10_000 + log.push(run.id[0]!)));
    const concurrency = { key: (id: unknown) => JSON.stringify(id), perKey: 1, total: 1, overlap };
    await using rig = await Rig.start(body, { concurrency });
    const start = (...id: string[]) =>
      rig.runs.at(id, { system: rig.cluster.at(0).system }).start();
    for (let n = 0; n < 20; n++) await start("big", `${n}`);
    await rig.deploy(body);
    for (const n of "12") await start("small", n);
    const before = log.length;
    await rig.cluster.until(() => log.length === before + 4, { stepMs: 1_000, withinMs: 120_000 });
    assert.match(log.slice(before).join(), /^(big,small,big,small|small,big,small,big)$/);
  });
}
