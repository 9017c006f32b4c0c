/** Unix times in seconds, such as Stripe's `trial_end`, where milliseconds are expected. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { type LogEntry, loggerOf } from "../../lib/base/platform/logger.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import { test } from "../harness.ts";
import { DAY, Rig } from "./rig.ts";

const SECONDS = 1_900_000_000;

/** The ways to say when, given the present time, and whether each is the mistake. */
const CASES: [when: (now: number) => { at: Date | number } | { afterMs: number }, boolean][] = [
  [() => ({ at: SECONDS }), true],
  [() => ({ at: SECONDS + 0.5 }), true],
  [() => ({ at: new Date(SECONDS) }), true],
  [() => ({ at: SECONDS * 1_000 }), false],
  [(now) => ({ at: now - DAY }), false],
  [() => ({ at: 0 }), false],
  [() => ({ afterMs: SECONDS }), false],
];

function log(): { logger: pul.Logger; warned: LogEntry[] } {
  const warned: LogEntry[] = [];
  const logger = loggerOf((entry) => {
    if (entry.level === "warn" && /in seconds/.test(entry.message)) warned.push(entry);
  });
  return { logger, warned };
}

test("a sleep until a time in seconds gets a warning", async () => {
  const difference: (typeof CASES)[number] = [(now) => ({ afterMs: SECONDS - now }), true];
  for (const [when, isMistake] of [...CASES, difference]) {
    const { logger, warned } = log();
    await using rig = await Rig.start((run) => run.sleep("trial", when(Date.now())), {}, {
      logger,
    });
    await rig.started();
    await rig.cluster.advance(1_000);
    const steps = warned.map(({ fields }) => fields?.["step"]);
    assert.deepEqual(steps, isMistake ? ["trial#1"] : [], `${when}`);
  }
});

test("neither a replay nor a burst of runs repeats the warning of a time in seconds", async () => {
  const { logger, warned } = log();
  const body = (run: pul.WorkflowContext) =>
    run.sleep("trial", { at: SECONDS }).then(() => run.waitFor("go"));
  await using rig = await Rig.start(body, {}, { logger });
  for (const id of "abc") await rig.at(id).start();
  await rig.until("waiting", "c");
  await rig.crash();
  await rig.at("a").send("go");
  await rig.until("done", "a");
  assert.equal(warned.length, 1);
});

test("an entity's timer at a time in seconds gets a warning", async () => {
  for (const [when, isMistake] of CASES) {
    const { logger, warned } = log();
    await using cluster = await TestCluster.start(1, { logger });
    class Trial {
      state = {};
      begin() {
        pul.context().schedule<Trial>("end", when(Date.now())).end();
      }
      end() {}
    }
    await cluster.run(
      pul.entity(Trial, { name: "Trial", system: cluster.at(0).system }).at("ann").begin(),
    );
    const timers = warned.map(({ fields }) => fields?.["timer"]);
    assert.deepEqual(timers, isMistake ? ["end"] : [], `${when}`);
  }
});

test("a job that is delayed until a time in seconds gets a warning", async () => {
  const { logger, warned } = log();
  await using system = await pul.actorSystem({ logger });
  const writer = await system.queue.write("mails");
  for (const delayMs of [-DAY, 0, SECONDS]) await writer.put({}, { delayMs });
  assert.equal(warned.length, 0);
  await writer.put({}, { delayMs: SECONDS - Date.now() });
  assert.deepEqual(warned.map(({ fields }) => fields?.["queue"]), ["mails"]);
});
