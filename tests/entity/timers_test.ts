/** Timers that are stored with the state. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { Box, code, Rig } from "./rig.ts";

function schedule(name: string, when: pul.ScheduleOptions): pul.ScheduledCalls<Box> {
  return pul.context().schedule<Box>(name, when);
}

test("entity timer: wakes its entity on time, once for each name, unless it was removed", async () => {
  await using rig = await Rig.start(1, { idleMs: 100 });
  await rig.run(
    rig.at("a").run(code(async () => {
      await schedule("twice", { afterMs: 1_000 }).add("first");
      await schedule("twice", { afterMs: 5_500 }).add("second");
      await schedule("past", { at: new Date(0) }).add("past");
      await schedule("removed", { afterMs: 0 }).add("removed");
      assert.deepEqual(["removed", "other"].map((name) => pul.context().unschedule(name)), [
        true,
        false,
      ]);
    })),
  );
  await rig.cluster.advance(5_490);
  assert.deepEqual([rig.writes, (await rig.stats()).awake], [3, 0]); // "past" is stored twice
  await rig.cluster.advance(20);
  const { state, timers } = (await rig.inspect("a"))!;
  assert.deepEqual([state, timers], [{ items: ["past", "second"] }, []]);
});

test("entity timer: one that onStart sets at each wake keeps its rhythm, and runs once after an outage", async () => {
  class Ticking extends Box {
    onStart = () => schedule("tick", { everyMs: 1_000 }).add("tick");
  }
  await using rig = await Rig.start(1, { idleMs: 50 }, Ticking);
  for (let wakes = 0; wakes < 8; wakes++) {
    await rig.run(rig.at("a").items());
    await rig.cluster.advance(400);
  }
  assert.equal(rig.writes, 1 + 3);
  rig.cluster.kill(0);
  await rig.cluster.advance(500_000);
  await rig.cluster.restart(0);
  rig.host(0);
  await rig.cluster.advance(300);
  assert.equal(rig.writes, 1 + 3 + 2); // a run that is left over is stored before it begins, too
});

test("entity timer: a failing one is undone and retried with backoff, and delays no other", async () => {
  await using rig = await Rig.start(1, { idleMs: 100 });
  const [began, seconds] = [rig.cluster.now(), [] as number[]];
  const flaky = code((self) => {
    self.add("flaky");
    assert.ok(seconds.push(Math.round((rig.cluster.now() - began) / 1_000)) > 3);
  });
  await rig.run(
    rig.at("a").run(code(async () => {
      await schedule("flaky", { afterMs: 0 }).run(flaky);
      await schedule("other", { afterMs: 10 }).add("other");
    })),
  );
  await rig.cluster.advance(20);
  assert.deepEqual((await rig.inspect("a"))?.state, { items: ["other"] });
  await rig.cluster.advance(20_000);
  assert.deepEqual([seconds, await rig.run(rig.at("a").items())], [[0, 1, 3, 7], [
    "other",
    "flaky",
  ]]);
});

test("entity timer: can set itself again, and backs off while its entity cannot wake", async () => {
  await using rig = await Rig.start(1, { idleMs: 100 });
  const again: number = code((self) =>
    self.add(0) < 3 && schedule("t", { afterMs: 500 }).run(again)
  );
  await rig.run(rig.at("a").run(again));
  let tries = 0;
  rig.beforeLoad = () => assert.ok(++tries > 4);
  await rig.cluster.advance(15_000);
  assert.equal(tries, 4);
  await rig.cluster.advance(3_000);
  assert.equal(rig.writes, 3);
});

test("entity timer: more than a node has alarms for all run without a pause", async () => {
  await using rig = await Rig.start(1);
  const set = code(() => schedule("t", { afterMs: 100 }).add(0));
  await rig.run(Promise.all(Array.from({ length: 1_100 }, (_, key) => rig.at(`${key}`).run(set))));
  await rig.cluster.advance(200);
  assert.equal(rig.writes, 2_200);
});

test("entity timer: mistakes are reported when it is set", async () => {
  await using rig = await Rig.start(1);
  await rig.run(
    rig.at("a").run(code(async () => {
      for (const when of [{}, { afterMs: 1, at: 1 }, { inMs: 1 }]) {
        assert.throws(() => schedule("t", when), TypeError);
      }
      for (const when of [{ everyMs: 0 }, { at: new Date(NaN) }]) {
        assert.throws(() => schedule("t", when), RangeError);
      }
      assert.throws(() => pul.context().schedule("t", { afterMs: 1 }).missing(), /public method/);
      await assert.rejects(async () => await schedule("t", { afterMs: 1 }), /call a method/);
      for (let n = 0; n < 1_024; n++) await schedule(`${n}`, { afterMs: 1e9 }).items();
      assert.throws(() => schedule("t", { afterMs: 1 }).items(), { kind: "limit-exceeded" });
    })),
  );
  const set = code(() => schedule("t", { afterMs: 1 }).items());
  await assert.rejects(rig.run(rig.at("b").stream(set).next()), { kind: "unsupported" });
  const plain = await rig.cluster.at(0).system.spawnClass(Box);
  await assert.rejects(rig.run(plain.run(set)), /not an entity/);
});
