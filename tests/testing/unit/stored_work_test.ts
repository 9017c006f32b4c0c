/** How the time of a `TestCluster` passes for entities and workflows. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { TestCluster } from "../../../lib/testing/mod.ts";
import { test } from "../../harness.ts";
import { DAY, pause } from "../../workflow/rig.ts";

const OPTIONS = { storage: "memory", logger: pul.silentLogger } as const;

class Alarm {
  state = { rang: 0 };
  async set(when: pul.ScheduleOptions) {
    await pul.context().schedule<Alarm>("ring", when).ring();
  }
  ring() {
    this.state.rang++;
  }
  read() {
    return this.state.rang;
  }
  async begin() {
    await pul.context().schedule<Alarm>("work", { afterMs: 0 }).slowly();
  }
  slowly() {
    return pause(2_000);
  }
}

test("skip fires a timer that is due at its end, and no later one", async () => {
  await using Alarms = pul.entity(Alarm, { name: "Alarm" });
  const rang = [];
  for (const when of [{ afterMs: DAY }, { cron: "0 0 * * *" }, { afterMs: DAY + 2 }]) {
    await using cluster = await TestCluster.start(1, OPTIONS);
    const alarm = Alarms.at("a", { system: cluster.at(0).system });
    await alarm.set(when);
    await cluster.skip(DAY);
    rang.push(await alarm.read());
  }
  assert.deepEqual(rang, [1, 1, 0]);
});

test("skip ends a sleep that is due at its end", async () => {
  await using cluster = await TestCluster.start(1, OPTIONS);
  await using Nap = pul.workflow("nap", (run) => run.sleep("nap", { afterMs: DAY }));
  const run = Nap.at("a", { system: cluster.at(0).system });
  await run.start();
  await cluster.skip(DAY);
  assert.equal((await run.status()).state, "done");
});

test("disposing of a workflow or an entity class lets time pass for its work", async () => {
  await using cluster = await TestCluster.start(1, OPTIONS);
  const { system } = cluster.at(0);
  const Slow = pul.workflow("slow", (run) => run.step("work", () => pause(2_000)));
  const Alarms = pul.entity(Alarm, { name: "Alarm" });
  await Slow.at("a", { system }).start();
  await cluster.advance(100);
  await Slow[Symbol.asyncDispose]();
  assert.ok(cluster.now() >= 2_000);
  await Alarms.at("a", { system }).begin();
  await cluster.advance(100);
  await Alarms[Symbol.asyncDispose]();
  assert.ok(cluster.now() >= 4_000);
});
