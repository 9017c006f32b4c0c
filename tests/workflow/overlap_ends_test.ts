/** `concurrency.overlap` through each way in which a run begins or ends. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { GatedRuns, limitsOf } from "./overlap_rig.ts";
import { RateRig } from "./rate_rig.ts";
import { type Body, DAY, fail, ONCE, Rig } from "./rig.ts";

const HOUR = DAY / 24;

// Promise in teams.md: Two runs of a key never overlap
test("a cancelled run keeps its key until its clean-up has ended, but not after a forced cancel", async () => {
  await using t = await GatedRuns.start("wait");
  await t.start("a1", "a2", "a3");
  await t.rig.at("a1").cancel();
  await t.rig.cluster.advance(900);
  assert.deepEqual(t.log, ["+a1", "~a1"]);
  await t.rig.cluster.advance(300);
  await t.rig.at("a2").cancel({ force: true });
  await t.rig.cluster.advance(200);
  assert.deepEqual(t.log, ["+a1", "~a1", "+a2", "+a3"]);
});

test("a run that is cancelled or deleted leaves its line, or frees its key", async () => {
  await using t = await GatedRuns.start("wait", { hosts: 2 });
  await t.start("a1", "a2", "a3", "a4");
  await t.rig.at("a2").cancel();
  await t.rig.at("a3").$delete();
  await t.start("a3");
  await t.rig.at("a1").$delete();
  await t.go("a4");
  assert.deepEqual(t.log, ["+a1", "+a4", "-a4", "+a3"]);
});

test("a run that expires at its end frees its key first", async () => {
  await using t = await GatedRuns.start("wait", { keepMs: 0 });
  await t.start("a1", "a2");
  await t.go("a1");
  assert.deepEqual(await t.states("a1", "a2"), ["not-started", "waiting"]);
});

for (const overlap of ["wait", "skip"] as const) {
  test(`with "${overlap}", a failed run frees its key, and its retry queues and cancels nothing`, async () => {
    await using t = await GatedRuns.start(overlap, { hosts: 2 });
    t.failing.add("a1");
    await t.start("a1");
    await t.go("a1");
    await t.start("a2", "a3");
    await t.rig.at("a1").retry();
    await t.start("a4");
    assert.equal((await t.rig.at("a1").status()).blockedBy, "a2");
    await t.go(...{ wait: ["a4", "a3"], skip: [] }[overlap], "a2");
    const rest = { wait: "+a3 -a3 -a1 +a4 -a4", skip: "-a1" }[overlap];
    assert.equal(t.log.join(" "), `+a1 +a2 -a2 ${rest}`);
  });
}

test("a retry right after the failure gets the key at once", async () => {
  await using t = await GatedRuns.start("wait", { hosts: 3 });
  for (const id of ["a1", "b1", "c1", "d1"]) {
    t.failing.add(id);
    await t.start(id);
    await t.rig.at(id).send("go", true);
    await assert.rejects(t.rig.at(id).result(), { kind: "business" });
    await t.rig.at(id).retry();
    await t.rig.at(id).$with({ timeoutMs: 1_000 }).result();
  }
});

test("a retried run that is cancelled while it waits cleans up only when it has its key", async () => {
  await using t = await GatedRuns.start("wait");
  await t.start("a1");
  await t.go("a1");
  await t.start("a2");
  await t.rig.at("a1").retry({ from: "end#1" });
  await t.rig.at("a1").cancel();
  await t.rig.cluster.advance(10_000);
  assert.deepEqual(t.log, ["+a1", "-a1", "+a2"]);
  await t.go("a2");
  assert.deepEqual(t.log.slice(3), ["-a2", "~a1"]);
});

test("a paused run keeps its key", async () => {
  await using t = await GatedRuns.start("wait");
  await t.start("a1", "a2");
  await t.rig.deploy(() => Promise.reject(new TypeError("no such field")));
  await t.go("a1");
  assert.ok((await t.rig.at("a1").status()).paused);
  await t.rig.cluster.advance(70_000);
  assert.deepEqual(await t.states("a2"), ["queued"]);
  await t.rig.deploy(t.body);
  await t.rig.until("waiting", "a2");
  assert.deepEqual(t.log, ["+a1", "-a1", "+a2"]);
});

// Promise in teams.md: Two runs of a key never overlap
// Promise in reference/workflows.md: The last request is never lost
test("holders, lines and replacements outlast a crash", async () => {
  await using t = await GatedRuns.start("latest");
  await t.start("a1", "a2");
  await t.rig.at("a3").start();
  await t.rig.crash();
  assert.deepEqual(await t.states("a1", "a2", "a3"), ["waiting", "cancelled", "queued"]);
  await t.start("a4");
  await t.go("a1");
  assert.deepEqual(t.log, ["+a1", "-a1", "+a4"]);
});

// Promise in reference/workflows.md: The last request is never lost
test("after a deploy, each run follows the overlap with which it was started", async () => {
  await using t = await GatedRuns.start("allow");
  const deploy = (overlap: "allow" | "wait" | "latest") => {
    t.limits.overlap = overlap;
    return t.rig.deploy(t.body);
  };
  await t.start("a0");
  await deploy("wait");
  await t.start("a1", "a2");
  await deploy("latest");
  await t.start("a3", "a4");
  await deploy("allow");
  await t.start("a5");
  await t.go("a4", "a2", "a1");
  assert.equal(t.log.join(" "), "+a0 +a1 +a5 -a1 +a2 -a2 +a4 -a4");
});

test('the runs of a schedule wait for each other, and "latest" drops those in between', async () => {
  const begun: unknown[] = [];
  const body: Body = async (run) => {
    await run.step("begin", () => void begun.push(run.plannedAt!.getTime() / HOUR));
    await run.sleep("work", { afterMs: 3.5 * HOUR });
  };
  await using rig = await Rig.start(body, {
    schedule: { cron: "0 * * * *" },
    concurrency: { perKey: 1, overlap: "latest" },
  });
  await rig.cluster.skip(6 * HOUR);
  assert.deepEqual(begun, [begun[0], Number(begun[0]) + 3]);
});

/** Starts a cluster in which each run of `"w"` or `"plain"` calls `body` with both workflows. */
function startFamily(
  concurrency: pul.ConcurrencyOptions,
  body: (run: pul.WorkflowContext, ...args: string[]) => unknown,
) {
  return Rig.start(body, {}, {
    onStart: ({ index, system }) =>
      index > 0 && [
        pul.workflow("w", body as Body, { concurrency, system }),
        pul.workflow("plain", body as Body, { system }),
      ],
  });
}

const BY_ARGUMENT = { key: (_: unknown, key: unknown) => `${key}`, perKey: 1 } as const;

test("a child that would wait for its parent, or for a run above that, is refused", async () => {
  // The arguments are the run's key, and then the workflow and the key of each descendant.
  await using rig = await startFamily(
    { ...BY_ARGUMENT, overlap: "wait" },
    (run, key, workflow, ...rest) =>
      workflow === undefined ? key : run.child("next", pul.workflow(workflow), { args: rest }),
  );
  const resultOf = async (...args: string[]) => {
    await rig.at(args.join()).start(...args);
    return await rig.at(args.join()).result();
  };
  assert.equal(await resultOf("a", "w", "b", "plain", "a"), "a");
  await assert.rejects(resultOf("a", "w", "a"), /would wait for the key "a"/);
  await assert.rejects(resultOf("a", "plain", "b", "w", "c", "w", "a"), /would wait for the key/);
});

test("children of one key go one at a time, and a deadline takes a child out of its line", async () => {
  const log: string[] = [];
  await using rig = await startFamily({ ...BY_ARGUMENT, overlap: "wait" }, async (run, key) => {
    if (key === "parent") {
      const child = (timeoutMs: number) =>
        run.child("item", pul.workflow("w"), { args: ["a"], timeoutMs }).catch((error) =>
          error.kind
        );
      const first = child(DAY);
      await run.sleep("gap", { afterMs: 100 });
      return await Promise.all([first, child(100), child(DAY)]);
    }
    await run.step("begin", () => void log.push("+"));
    await run.sleep("work", { afterMs: 1_000 });
    return await run.step("end", () => log.push("-"));
  });
  await rig.at().start("parent");
  assert.deepEqual(await rig.at().result(), [2, "timeout", 4]);
  assert.deepEqual(log, ["+", "-", "+", "-"]);
});

test("a retried parent lets its child go on only when it has its key again", async () => {
  let tries = 0;
  await using rig = await startFamily({ ...BY_ARGUMENT, overlap: "wait" }, (run, _, role) => {
    if (role === "blocker") return run.waitFor("go");
    if (role === "parent") return run.child("item", pul.workflow("plain"));
    return run.step("work", () => ++tries === 1 ? fail("down")() : tries, ONCE);
  });
  await rig.at().start("a", "parent");
  await rig.until("failed");
  await rig.at("blocker").start("a", "blocker");
  await rig.at().retry();
  await rig.cluster.advance(10_000);
  assert.equal(tries, 1);
  await rig.at("blocker").send("go", true);
  assert.equal(await rig.at().result(), 2);
});

test("no key stays taken after an import of records from different moments", async () => {
  await using t = await GatedRuns.start("wait");
  const options = { system: t.rig.cluster.at(0).system };
  const exported = (prefix: string) =>
    Array.fromAsync(t.rig.runs.export({ ...options, prefix, allowPartial: true }));
  const restore = (parts: Uint8Array[]) =>
    t.rig.runs.import(ReadableStream.from(parts), { ...options, replace: true });
  await t.start("a1", "a2", "b1");
  const [limiter, queuedRun] = [await exported("$pulsing"), await exported("a2")];
  await t.go("a1", "a2", "b1");
  t.log.length = 0;

  await restore(queuedRun); // the limiter knows nothing of it
  await t.rig.cluster.skip(2 * HOUR);
  assert.deepEqual(t.log, ["+a2"]);
  await t.go("a2");
  await restore(limiter); // its holders and its line have all ended
  await t.start("a3", "b2");
  await t.rig.cluster.advance(70_000);
  assert.deepEqual(t.log.slice(2).sort(), ["+a3", "+b2"]);
});

test("an id or a key with half of a surrogate pair gets its slot, its child and its rate", async () => {
  const key = (id: pul.EntityKey) => `\ud83d${id[1]}`;
  for (const overlap of ["allow", "wait"] as const) {
    await using rig = await RateRig.start(async (run, rateLimit) => {
      if (typeof run.id === "string") await run.child("next", pul.workflow("other"));
      await run.step("work", () => {}, { rateLimit });
    }, { hosts: 2, limit: { count: 1, perMs: 100 }, concurrency: { ...limitsOf(overlap), key } });
    const ids = ["a\ud83d", "a\ud83e", "a\ufffd"];
    for (const id of ids) await rig.at(id).start();
    for (const id of ids) await rig.at(id).$with({ timeoutMs: 2_000 }).result();
  }
});

// Promise in reference/workflows.md: Runs of a key begin in the order of their starts
test("a hold keeps the holder and the order of a line", async () => {
  await using t = await GatedRuns.start("wait");
  const { system } = t.rig.cluster.at(1);
  await t.start("a1", "a2");
  await system.hold({ workflow: "w" });
  await t.start("a3", "b1", "b2");
  await t.go("a3", "a2", "a1");
  await t.rig.cluster.advance(70_000);
  assert.deepEqual(t.log, ["+a1"]);
  await system.resume();
  await t.rig.cluster.advance(1_000);
  assert.equal(t.log.filter((note) => note !== "+b1").join(" "), "+a1 -a1 +a2 -a2 +a3 -a3");
  assert.deepEqual(await t.states("b1", "b2"), ["waiting", "queued"]);
});
