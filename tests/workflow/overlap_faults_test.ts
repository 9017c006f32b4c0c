/** `concurrency.overlap` with late messages and failing writes, and what it asks of the storage. */

import assert from "node:assert/strict";
import { hostOf } from "../../lib/actors/node/services/service_host.ts";
import { sleep } from "../../lib/base/platform/clock.ts";
import { SLOTS_KEY } from "../../lib/services/entity/key.ts";
import { MemoryStorage } from "../../lib/services/entity/storage/memory_storage.ts";
import { ConcurrencyLimiter } from "../../lib/services/workflow/limits/concurrency_limiter.ts";
import { type RunTicketChange, sendChange } from "../../lib/services/workflow/limits/tickets.ts";
import { callRun } from "../../lib/services/workflow/messages/run_calls.ts";
import { RunController } from "../../lib/services/workflow/run/run_controller.ts";
import { readFigures } from "../../lib/actors/telemetry/service_figures.ts";
import * as pul from "../../mod.ts";
import { replaced } from "../entity/check/planting.ts";
import { test } from "../harness.ts";
import { GatedRuns } from "./overlap_rig.ts";
import { type Body, Rig } from "./rig.ts";

const LIMITER = JSON.stringify(SLOTS_KEY);

/** A storage whose limiter fails on demand, and which counts the items that the limiter uses. */
class LimiterStorage extends MemoryStorage {
  isDown = false;
  isUnreadable = false;
  items = 0;
  /** The names in the limiter's map. */
  readonly names: Set<unknown> = new Set();
  /** The bytes and names of all that was written, as text. */
  readonly writes: string[] = [];

  override commit(...write: Parameters<MemoryStorage["commit"]>) {
    const [key, { changes }] = write;
    if (key === LIMITER && this.isDown) throw new Error("down");
    if (key === LIMITER) this.items += changes.length;
    for (const change of key === LIMITER ? changes : []) {
      if (change.kind === "put") this.names.add(change.key);
      if (change.kind === "delete") this.names.delete(change.key);
    }
    const asText = (_: string, one: unknown) =>
      one instanceof Uint8Array ? String.fromCharCode(...one) : one;
    this.writes.push(JSON.stringify(write, asText));
    return super.commit(...write);
  }

  override *readItems(...read: Parameters<MemoryStorage["readItems"]>) {
    if (read[0] === LIMITER && this.isUnreadable) throw new Error("unreadable");
    for (const item of super.readItems(...read)) {
      if (read[0] === LIMITER) this.items++;
      yield item;
    }
  }

  override close() {}
}

for (const overlap of ["wait", "skip", "latest"] as const) {
  test(`with "${overlap}", late copies of all earlier messages change nothing`, async () => {
    const sent: RunTicketChange[] = [];
    const { change } = ConcurrencyLimiter.prototype;
    using _ = replaced(ConcurrencyLimiter.prototype, "change", function (this: unknown, changes) {
      sent.push(...structuredClone(changes));
      return change.call(this, changes);
    });
    await using t = await GatedRuns.start(overlap, { hosts: 2 });
    const from = { services: hostOf(t.rig.cluster.at(0).system), workflow: "w" };
    const repeat = async (kind: string) => {
      for (const late of sent.filter((one) => one.kind === kind)) await sendChange(from, late);
    };
    await t.start("a1", "a2");
    await t.rig.at("a2").cancel();
    await t.go("a1");
    await repeat("request");
    await t.start("a3");
    await t.start("a4");
    for (const kind of ["request", "return", "request"]) await repeat(kind);
    await t.rig.cluster.advance(10_000);
    assert.deepEqual(t.log, ["+a1", "-a1", "+a3"]);
    await t.go("a3");
    await t.rig.cluster.advance(1_000);
    assert.deepEqual(t.log.slice(3), overlap === "skip" ? ["-a3"] : ["-a3", "+a4"]);
  });
}

for (const overlap of ["wait", "skip", "latest", "replace"] as const) {
  test(`with "${overlap}", nothing stays stored for a key whose runs have ended`, async () => {
    const storage = new LimiterStorage();
    await using t = await GatedRuns.start(overlap, { backend: () => storage, priority: 5 });
    await t.start("a1", "b1");
    await t.start("a2", "a3", "a4");
    await t.rig.at("a3").$delete();
    await t.go("a1", "b1");
    for (const id of ["a2", "a4"]) await t.rig.at(id).cancel();
    await t.rig.cluster.advance(5_000);
    assert.deepEqual([...storage.names].filter((name) => !`${name}`.endsWith("arrivals")), []);
    assert.ok(storage.names.has("arrivals"));
  });
}

// Promise in reference/workflows.md: Runs of a key begin in the order of their starts
test("start answers only when the run's place is stored, and outlasts an outage of the limiter", async () => {
  const storage = new LimiterStorage();
  await using t = await GatedRuns.start("wait", { backend: () => storage });
  await t.start("a1");
  storage.isDown = true;
  let answer: boolean | undefined;
  const starting = t.rig.at("a2").start().then((isNew) => answer = isNew);
  await t.rig.cluster.advance(20_000);
  assert.equal(answer, undefined);
  assert.deepEqual(await t.states("a2"), ["queued"]);
  storage.isDown = false;
  await t.rig.cluster.advance(10_000);
  assert.equal(await starting, true);
});

test("a run whose start has failed half-way begins all the same, and a repeated start waits too", async () => {
  const storage = new LimiterStorage();
  await using t = await GatedRuns.start("wait", { backend: () => storage });
  storage.isDown = true;
  for (let tries = 0; tries < 2; tries++) {
    await assert.rejects(
      t.rig.at("a1").$with({ timeoutMs: 2_000 }).start(),
      (error) => pul.isPulsingError(error) && ["timeout", "call-interrupted"].includes(error.kind),
    );
  }
  storage.isDown = false;
  await t.rig.crash();
  assert.deepEqual(t.log, ["+a1"]);
});

for (const overlap of ["wait", "latest", "replace"] as const) {
  test(`with "${overlap}", a planned run whose start has failed never follows a later one`, async () => {
    const begun: number[] = [];
    const body: Body = (run) => run.step("begin", () => begun.push(run.plannedAt!.getUTCSeconds()));
    const { change } = ConcurrencyLimiter.prototype;
    const concurrency = { perKey: 1, overlap };
    await using rig = await Rig.start(body, { schedule: { cron: "10,15 * * * * *" }, concurrency });
    {
      using _ = replaced(ConcurrencyLimiter.prototype, "change", function (this: unknown, all) {
        const isLost = all.some(({ ticket }) => String(ticket.id).endsWith(":10.000Z"));
        return isLost ? Promise.reject(new Error("lost")) : change.call(this, all);
      });
      await rig.cluster.advance(25_000);
    }
    await rig.cluster.advance(35_000);
    assert.match(begun.join(), overlap === "wait" ? /^10,15$/ : /^(10,)?15$/);
  });
}

test("a replacement that is repeated after a failed call of the limiter grants nothing", async () => {
  const storage = new LimiterStorage();
  await using t = await GatedRuns.start("latest", { backend: () => storage });
  await t.start("a1");
  {
    using _ = replaced(RunController.prototype, "replace", () => Promise.reject(new Error("lost")));
    await t.start("a2", "a3");
    storage.isUnreadable = true;
    await assert.rejects(t.rig.at("b1").$with({ timeoutMs: 500 }).start());
    await t.rig.cluster.advance(10_000);
  }
  storage.isUnreadable = false;
  await t.rig.cluster.advance(20_000);
  assert.deepEqual(await t.states("a1", "a2", "a3"), ["waiting", "cancelled", "queued"]);
});

test("the limiter's work for one run grows neither with its line nor with the other keys", async () => {
  const itemsWith = async (count: number) => {
    const storage = new LimiterStorage();
    await using t = await GatedRuns.start("wait", { backend: () => storage });
    const numbers = Array.from({ length: count }, (_, index) => index);
    await t.start(...numbers.flatMap((n) => [`a${n}`, String.fromCodePoint(0x100 + n)]));
    await t.rig.deploy(t.body); // the limiter has no ticket in memory after that
    storage.items = 0;
    await t.start("a-last");
    await t.go("a0");
    assert.equal(t.log.at(-1), "+a1");
    return storage.items;
  };
  assert.equal(await itemsWith(60), await itemsWith(6));
});

test("a request without a claim gets no key, even in a batch with a claim", async () => {
  await using t = await GatedRuns.start("wait");
  const ticket = { id: "a0", uid: "plain", key: "a", number: 1, startedAt: 0, since: 0 };
  const argument: RunTicketChange[] = [
    { kind: "return", ticket: { ...ticket, uid: "declined", claim: 1 } },
    { kind: "request", ticket },
  ];
  const call = { to: { workflow: "w", id: SLOTS_KEY }, method: "changeTickets", argument };
  await callRun(hostOf(t.rig.cluster.at(0).system), call);
  await t.start("a1");
  assert.deepEqual(t.log, ["+a1"]);
});

test("the limiter wakes about one waiting holder a second, however busy the other keys are", async () => {
  let asked = 0;
  const { hasClaim } = RunController.prototype;
  using _ = replaced(RunController.prototype, "hasClaim", function (this: unknown, ticket) {
    asked++;
    return hasClaim.call(this, ticket);
  });
  await using t = await GatedRuns.start("wait");
  const keys = Array.from({ length: 200 }, (_, index) => String.fromCodePoint(0x100 + index));
  await t.start(...keys.flatMap((key) => [`${key}1`, `${key}2`]));
  for (let count = 0; count < 10; count++) {
    await t.start(`z${count}`);
    await t.go(`z${count}`);
    await t.rig.cluster.advance(30_000);
  }
  assert.equal(asked, 2 * keys.length);
});

test("runs at the end of a long line leave memory at once, and get their turn", async () => {
  await using t = await GatedRuns.start("wait");
  const ids = Array.from({ length: 150 }, (_, index) => `a${index}`);
  await t.start(...ids);
  const { entities } = readFigures(hostOf(t.rig.cluster.at(1).system).figures);
  assert.ok(entities[0]!.awake < 110, `${entities[0]!.awake} are awake`);
  await t.go(...ids);
  await t.rig.until("done", ids.at(-1));
  assert.deepEqual(t.log, ids.flatMap((id) => [`+${id}`, `-${id}`]));
});

test('with "allow", a workflow stores exactly what it stores without the option', async () => {
  const writesWith = async (overlap: "allow" | undefined) => {
    const storage = new LimiterStorage();
    await using t = await GatedRuns.start(overlap, { backend: () => storage });
    await t.start("a1", "a2");
    await t.go("a1", "a2");
    return storage.writes;
  };
  const writes = await writesWith("allow");
  assert.deepEqual(writes, await writesWith(undefined));
  assert.doesNotMatch(writes.join(), /claim|holder|lines|overlap|priority/);
});

test("a read that fails for one key leaves no half-made change of another key", async () => {
  const storage = new LimiterStorage();
  /** How long the next read of a name takes, or that it fails. */
  const plans = new Map<string, number | "fails">();
  const backend: pul.EntityBackend = ({ clock }) => ({
    load: (key) => storage.load(key),
    store: (...write) => storage.store(...write),
    commit: (...write) => storage.commit(...write),
    delete: (key, expected) => storage.delete(key, expected),
    due: (until) => storage.due(until),
    count: () => storage.count(),
    close() {},
    async *readItems(key, query) {
      const name = query.kind === "entry" ? query.key : query.kind === "map" ? query.prefix : "";
      const plan = plans.get(name);
      plans.delete(name);
      if (plan === "fails") throw new Error("unreadable");
      if (plan !== undefined) await sleep(clock, plan);
      yield* storage.readItems(key, query);
    },
  });
  await using t = await GatedRuns.start("wait", { backend });
  await t.start("a1", "a2");
  await t.rig.deploy(t.body); // the limiter has no ticket in memory after that
  await t.rig.at("a1").cancel();
  await t.rig.cluster.advance(500); // its clean-up needs no slot, and takes a second
  // While the limiter reads for "c1", the end of "a1" and the start of "b1" join one batch.
  plans.set('holder/"c"', 2_000);
  const starts = [t.start("c1"), t.rig.cluster.advance(100).then(() => t.start("b1"))];
  await t.rig.cluster.advance(1_000);
  // The read for "a" returns while the call after the failed one loads the table.
  plans.set('holder/"b"', "fails").set('lines/queue/"a"/', 1).set("share/", 5);
  await Promise.all(starts);
  await t.rig.cluster.advance(10_000);
  assert.equal(plans.size, 0);
  assert.deepEqual(await t.states("a1", "a2", "b1"), ["cancelled", "waiting", "waiting"]);
});
