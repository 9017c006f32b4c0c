/** `continueWith` beside children, limits, retries and exports, and what a round costs. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { checkReplay, TestCluster } from "../../lib/testing/mod.ts";
import { test } from "../harness.ts";
import { CountedStorage } from "./counted_storage.ts";
import { handleEvents, type RoundCost } from "./metered_rounds.ts";
import { RateRig } from "./rate_rig.ts";
import { type Body, fail, ONCE, pause, Rig } from "./rig.ts";
import { Kid, stateOf, Team } from "./team.ts";

/** Leaves a child open in the first round, and awaits another in the second. */
const leaver: Body = async (run, isLater = false) => {
  const child = run.child("ask", Kid);
  if (isLater) return await child;
  await Promise.race([child, run.waitFor("next")]);
  return run.continueWith(true);
};

test("continueWith cancels the open children, and the next round has children of its own", async () => {
  const cleaned: unknown[] = [];
  await using team = await Team.start({
    parent: leaver,
    kid: (run) =>
      run.waitFor("answer").catch(async () => {
        await run.step("clean up", () => pause(5_000).then(() => void cleaned.push(run.id)));
      }),
  });
  const run = await team.started("parent");
  await team.until(team.kid("ask#1"), "waiting");
  await run.send("next");
  await team.until(team.kid("ask#2.1"), "waiting");
  assert.deepEqual(cleaned, [], "the round does not wait for the clean-up");
  await team.until(team.kid("ask#1"), "cancelled");
  await team.kid("ask#2.1").send("answer", 7);
  assert.equal(await run.result(), 7);
  assert.deepEqual(cleaned, [["r", "ask#1"]]);
  const events = await Array.fromAsync(run.output());
  assert.deepEqual(
    events.map((event) => `${event.step} ${"state" in event && event.state}`),
    ["ask#1 started", "ask#2.1 started", "ask#1 cancelled", "ask#2.1 done"],
  );
});

test("a child that cannot be reached is cancelled after more rounds and a crash of its parent", async () => {
  await using team = await Team.start({
    parent: {
      on: 1,
      body: async (run, round: number) => {
        await Promise.race([run.waitFor("next"), ...round === 1 ? [run.child("ask", Kid)] : []]);
        return run.continueWith(round + 1);
      },
    },
    kid: { on: 2, body: (run) => run.waitFor("answer") },
  }, { hosts: 2 });
  const run = await team.started("parent", "r", 1);
  await team.until(team.kid("ask#1"), "waiting");
  await team.cluster.stop(2);
  await run.send("next");
  await run.send("next");
  await team.cluster.advance(100);
  assert.equal((await run.status()).round, 3);
  await team.crash(1);
  await team.cluster.restart(2);
  await team.until(team.kid("ask#1"), "cancelled");
  await run.$delete();
});

test("a child that continues reports only its last result, and a retry of its parent keeps its round", async () => {
  const rounds: number[] = [];
  let isDown = true;
  await using team = await Team.start({
    parent: (run) =>
      Promise.all([
        run.child("ask", Kid, { args: [1] }),
        run.step("send", () => pause(1_000).then(() => isDown ? fail("down")() : undefined), ONCE),
      ]),
    kid: async (run, round: number) => {
      if (round === 2) return await run.waitFor("answer");
      await run.step("note", () => void rounds.push(round));
      return run.continueWith(2);
    },
  });
  const run = await team.started("parent");
  await team.until(team.kid("ask#1"), "cancelled");
  isDown = false;
  await run.retry();
  await team.until(team.kid("ask#1"), "waiting");
  await team.kid("ask#1").send("answer", 7);
  assert.deepEqual(await run.result(), [7, undefined]);
  assert.deepEqual(rounds, [1]);
});

test("a run keeps its slot from round to round, and gives it back while it waits", async () => {
  const log: string[] = [];
  await using rig = await Rig.start(async (run, round: number) => {
    if (round === 3) await run.waitFor("more");
    await run.step("work", () => pause(1_000).then(() => void log.push(`${run.id}${round}`)));
    if (round < 3) return run.continueWith(round + 1);
  }, { concurrency: { total: 1 } });
  await rig.at("a").start(1);
  await rig.at("b").start(1);
  await rig.cluster.advance(2_500);
  await rig.at("a").send("more");
  await rig.cluster.advance(100);
  assert.equal(await stateOf(rig.at("a")), "queued");
  await rig.at("b").send("more");
  await Promise.all([rig.at("a").result(), rig.at("b").result()]);
  assert.deepEqual(log, ["a1", "a2", "b1", "b2", "b3", "a3"]);
});

test("each round may use a key again, under a new stepId, and a retry repeats only its failed item", async () => {
  const stepIds: string[] = [];
  let isDeclined = true;
  await using rig = await Rig.start(async (run, round: number) => {
    const charges = ["ann", "2.=ann"].map((key) =>
      run.step("charge", ({ stepId }) => {
        if (round === 2 && key === "ann" && isDeclined) throw new Error("declined");
        stepIds.push(stepId);
      }, { ...ONCE, key })
    );
    const outcomes = await Promise.allSettled(charges);
    if (outcomes.some(({ status }) => status === "rejected")) throw new Error("one was declined");
    if (round === 1) return run.continueWith(2);
  }, { version: 1 });
  const run = await rig.started(1);
  await assert.rejects(run.result(), /declined/);
  assert.deepEqual(await rig.steps(), ["charge#2.=ann failed 1", "charge#2.=2.=ann done 1"]);
  isDeclined = false;
  await run.retry();
  await run.result();
  assert.equal(stepIds.length, 4);
  assert.equal(new Set(stepIds).size, 4);
});

test("a retry from a step reaches only the last round, and gives a list its carried event back", async () => {
  let answer = "wrong";
  await using rig = await Rig.start(async (run, isLater: boolean) => {
    const said = await run.step("model", () => answer);
    if (!isLater) return await run.waitFor("next").then(() => run.continueWith(true));
    return [said, await run.waitFor(["approve", "reject"])];
  }, { version: 1 });
  const run = await rig.started(false);
  await run.send("reject", "ann");
  await run.send("approve", "bob");
  await run.send("next");
  await run.result();
  answer = "right";
  await assert.rejects(run.retry({ from: "model#1" }), /no step "model#1"/);
  await run.retry({ from: "model#2.1", keep: ["approve|reject"] });
  assert.deepEqual(await run.result(), ["right", { name: "reject", value: "ann" }]);
});

test("a step that waits for a rate limit at continueWith leaves the line to the next round", async () => {
  const starts: number[] = [];
  await using rig = await RateRig.start(async (run, rateLimit) => {
    const call = () => run.step("call", () => void starts.push(Date.now()), { rateLimit });
    await call();
    if (starts.length === 2) return;
    await Promise.race([call(), run.sleep("patience", { afterMs: 1_000 })]);
    return run.continueWith();
  }, { limit: { count: 1, perMs: 10_000 } });
  const run = await rig.started();
  await run.result();
  const gapMs = starts[1]! - starts[0]!;
  assert.equal((await run.status()).round, 2);
  assert.ok(gapMs >= 10_000 && gapMs < 12_000, `${gapMs} ms`);
});

test("a run in a later round is exported, checked by checkReplay, and continues after an import", async () => {
  const bodyWith = (name: string): Body => async (run, round: number) => {
    const said = await run.step(name, ({ emit }) => emit(round).then(() => round));
    if (round === 1) await run.waitFor("next");
    if (round < 3) return run.continueWith(round + 1);
    return [said, await run.waitFor("end"), await run.waitFor("early")];
  };
  let bytes: Uint8Array;
  {
    await using rig = await Rig.start(bodyWith("say"));
    const run = await rig.started(1);
    await run.send("early", "kept");
    await run.send("next");
    await rig.at("first").start(1);
    await rig.cluster.advance(100);
    const exported = new Response(rig.runs.export({ system: rig.cluster.at(0).system })).bytes();
    await rig.cluster.advance(1_000);
    bytes = await exported;
  }
  const check = async (body: Body) => {
    await using workflow = pul.workflow("w", body);
    return (await checkReplay(workflow, bytes)).mismatches.map(({ message }) => message).join();
  };
  assert.equal(await check(bodyWith("say")), "");
  assert.match(await check(bodyWith("tell")), /"tell#3.1" without reaching .* "say#3.1"/);
  assert.match(await check((run) => run.continueWith()), /leaves out the stored step "say#3.1"/);

  await using rig = await Rig.start(bodyWith("say"));
  await rig.cluster.run(rig.runs.import(bytes, { system: rig.cluster.at(0).system }));
  await rig.at().send("end", "now");
  assert.deepEqual(await rig.at().result(), [3, "now", "kept"]);
  assert.deepEqual(await rig.output(), ["say#1 1", "say#2.1 2", "say#3.1 3"]);
});

test("the last round of a run costs the storage what its first did, besides the remembered ids", async () => {
  await using cluster = await TestCluster.start(1);
  const costs: RoundCost[] = [];
  await cluster.run(handleEvents({
    system: cluster.at(0).system,
    backend: new CountedStorage().backend,
    rounds: 12,
    eventsPerRound: 10,
    onRound: (cost) => void costs.push(cost),
  }));
  const [first, last] = [costs[0]!, costs.at(-1)!];
  const shown = JSON.stringify({ first, last });
  assert.ok(last.writes <= first.writes + 1 && last.reads <= first.reads, shown);
  assert.ok(first.records >= 40 && last.records <= first.records + 2, shown);
  assert.ok(last.writtenBytes <= 1.3 * first.writtenBytes, shown);
});
