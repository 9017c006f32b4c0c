/** The option `timeoutMs` of `run.child`. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import type { Body } from "./rig.ts";
import { Kid, stateOf, Team } from "./team.ts";

/** A time in which an idle run leaves memory. */
const LIMIT_MS = 300_000;

const waiting: Body = (run) => run.waitFor("go");
const within = (timeoutMs: number): Body => (run) => run.child("ask", Kid, { timeoutMs });

test("a child's timeout cancels it, and the parent gets the same error in each replay", async () => {
  await using team = await Team.start({
    kid: waiting,
    async boss(run) {
      const error = await run.child("ask", Kid, { timeoutMs: LIMIT_MS }).catch((error) => error);
      await run.waitFor("go");
      return error instanceof pul.PulsingTimeoutError && error.durationMs;
    },
  });
  const boss = await team.started("boss");
  await team.cluster.advance(LIMIT_MS - 1_000);
  assert.equal(await team.awake("boss"), 0);
  const [entry] = (await boss.status()).steps;
  assert.equal(entry!.dueAt! - entry!.startedAt, LIMIT_MS);
  await team.cluster.advance(2_000);
  assert.equal(await stateOf(team.kid("ask#1")), "cancelled");
  await team.crash();
  await boss.send("go", 1);
  assert.equal(await boss.result(), LIMIT_MS);
});

test("a child that ends in time leaves no timeout behind", async () => {
  await using team = await Team.start({
    kid: () => 7,
    boss: (run) => Promise.all([within(5_000)(run), run.sleep("nap", { afterMs: 5_000 })]),
  });
  assert.deepEqual(await (await team.started("boss")).result(), [7, undefined]);
});

for (
  const [before, after, state] of [[LIMIT_MS, 9 * LIMIT_MS, "failed"], [
    Infinity,
    1,
    "waiting",
  ]] as const
) {
  test(`a deploy does not change a child's stored timeout of ${before}`, async () => {
    await using team = await Team.start({ kid: waiting, boss: within(before) });
    const boss = await team.started("boss");
    await team.cluster.advance(1_000);
    team.members.boss = within(after);
    await team.crash();
    await boss.send("replay", 1);
    await team.cluster.advance(LIMIT_MS);
    assert.equal(await stateOf(boss), state);
  });
}

test("a retry continues a child that has timed out, under the timeout of today's code", async () => {
  let charges = 0;
  await using team = await Team.start({
    kid: (run) => run.step("charge", () => charges++).then(() => waiting(run)),
    boss: within(5_000),
  });
  const boss = await team.started("boss");
  for (const [durationMs, next] of [[5_000, 9_000], [9_000, Infinity]]) {
    await assert.rejects(boss.result(), { kind: "timeout", durationMs });
    assert.equal((await boss.status()).failedStep, "ask#1");
    team.members.boss = within(next!);
    await team.crash();
    await boss.retry();
  }
  await team.cluster.advance(LIMIT_MS);
  await team.kid("ask#1").send("go", 7);
  assert.deepEqual([await boss.result(), charges], [7, 1]);
});

test("a child times out while it is queued, or while no node hosts it", async () => {
  for (
    const kid of [{ body: waiting, concurrency: { perKey: () => 0 } }, { body: waiting, on: 9 }]
  ) {
    await using team = await Team.start({ kid, boss: within(5_000) });
    await assert.rejects((await team.started("boss")).result(), { kind: "timeout" });
  }
});

test("a retry begins the timeout anew for a child that the failure has aborted", async () => {
  await using team = await Team.start({
    kid: waiting,
    boss(run) {
      const controller = new AbortController();
      return Promise.all([
        run.child("ask", Kid, { timeoutMs: 60_000, signal: controller.signal }),
        run.waitFor("go", { timeoutMs: 5_000 }),
      ]).finally(() => controller.abort());
    },
  });
  const boss = await team.started("boss");
  await assert.rejects(boss.result(), { durationMs: 5_000 });
  await team.cluster.advance(60_000);
  await boss.retry();
  await boss.send("go", 2);
  await team.until(team.kid("ask#1"), "waiting");
  await team.kid("ask#1").send("go", 1);
  assert.deepEqual(await boss.result(), [1, 2]);
});

test("a cancelled parent waits for a child that has timed out, unless the cancel is forced", async () => {
  await using team = await Team.start({
    kid: { body: waiting, on: 9 },
    boss: (run) => run.child("ask", Kid, { timeoutMs: 1_000 }).catch(() => waiting(run)),
  });
  const boss = await team.started("boss");
  await team.cluster.advance(2_000);
  await boss.cancel();
  await team.cluster.advance(10_000);
  assert.equal(await stateOf(boss), "waiting");
  await boss.cancel({ force: true });
  assert.equal(await stateOf(boss), "cancelled");
});
