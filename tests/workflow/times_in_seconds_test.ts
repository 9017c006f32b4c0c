/** Unix times in seconds, such as Stripe's `trial_end`, where milliseconds are expected. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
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

const REFUSED = /multiply a Unix time in seconds by 1000/;
const DIFFERENCE: (typeof CASES)[number] = [(now) => ({ afterMs: SECONDS - now }), true];

test("a sleep until a time in seconds fails its run", async () => {
  for (const [when, isMistake] of [...CASES, DIFFERENCE]) {
    await using rig = await Rig.start((run) => run.sleep("trial", when(Date.now())));
    await rig.started();
    await rig.cluster.advance(1_000);
    const { state } = await rig.at().status();
    assert.equal(state === "failed", isMistake, `${when}`);
    if (isMistake) await assert.rejects(rig.at().result(), REFUSED);
  }
});

test("a sleep that is stored replays, although its code gives a time in seconds", async () => {
  let at = 0;
  await using rig = await Rig.start((run) =>
    run.sleep("trial", { at }).then(() => run.waitFor("go"))
  );
  await rig.started();
  await rig.until("waiting");
  at = SECONDS;
  await rig.crash();
  await rig.at().send("go", "went on");
  assert.equal(await rig.at().result(), "went on");
});

test("an entity's timer at a time in seconds fails the call that sets it", async () => {
  for (const [when, isMistake] of CASES) {
    await using cluster = await TestCluster.start(1);
    class Trial {
      state = {};
      begin() {
        pul.context().schedule<Trial>("end", when(Date.now())).end();
      }
      end() {}
    }
    const trials = pul.entity(Trial, { name: "Trial", system: cluster.at(0).system });
    const begun = cluster.run(trials.at("ann").begin());
    await (isMistake ? assert.rejects(begun, REFUSED, `${when}`) : begun);
  }
});

test("a job is not put, postponed or retried until a time in seconds", async () => {
  await using system = await pul.actorSystem({ logger: pul.silentLogger, storage: "memory" });
  const delayMs = SECONDS - Date.now();
  const writer = await system.queue.write("mails");
  await assert.rejects(writer.put({}, { delayMs }), REFUSED);
  for (const delayMs of [-DAY, -Date.now(), SECONDS]) await writer.put({}, { delayMs });
  const reader = await system.queue.read("mails", { group: "senders" });
  const [job] = await reader.take({ limit: 1, wait: true });
  await assert.rejects(job!.postpone(delayMs), REFUSED);
  await assert.rejects(job!.retry({ delayMs }), REFUSED);
  await job!.ack();
});

test("a step whose retryAfter gives a time in seconds waits for its backoff", async () => {
  const starts: number[] = [];
  const options = { attempts: 2, minBackoffMs: 5_000, retryAfter: () => SECONDS - Date.now() };
  await using rig = await Rig.start((run) =>
    run.step("ask", () => assert.equal(starts.push(Date.now()), 2), options)
  );
  await rig.started();
  await rig.at().result();
  assert.ok(starts[1]! - starts[0]! >= 5_000);
});
