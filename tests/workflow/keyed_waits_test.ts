/** The option `key` of sleeps and waits. */

import assert from "node:assert/strict";
import { test } from "../harness.ts";
import { type Body, DAY, Rig } from "./rig.ts";

test("a key names a sleep or a wait instead of its count, and not its event", async () => {
  await using rig = await Rig.start(async (run) => {
    await run.sleep("grace", { afterMs: 10, key: "ann" });
    await run.sleep("grace", { afterMs: 10 });
    return [
      await run.waitFor("approve", { key: "a#b" }),
      await run.waitFor(["reject", "approve"], { key: "ann" }),
    ];
  });
  const run = await rig.started();
  await rig.cluster.advance(1_000);
  assert.deepEqual((await run.status()).waitingFor, ["approve"]);
  await run.send("approve", 1);
  await run.send("reject", 2);
  assert.deepEqual(await run.result(), [1, { name: "reject", value: 2 }]);
  assert.deepEqual((await run.status()).steps.map(({ name, step }) => [name, step]), [
    ["grace", "grace#=ann"],
    ["grace", "grace#1"],
    ["approve", "approve#=a%23b"],
    ["approve|reject", "approve|reject#=ann"],
  ]);
});

test("a replay finds a sleep or a wait by its key, in whatever order the items come", async () => {
  const keys = ["ann", "bob"];
  await using rig = await Rig.start(async (run) => {
    const answers: Record<string, unknown> = {};
    for (const key of keys) answers[key] = await run.waitFor("approve", { key });
    await run.sleep("rest", { afterMs: DAY, key: "all" });
    return answers;
  });
  const run = await rig.started();
  for (const key of keys) await run.send("approve", key);
  await rig.cluster.advance(1_000);
  keys.reverse();
  await rig.crash();
  assert.deepEqual(await run.result(), { ann: "ann", bob: "bob" });
});

test("a sleep or a wait throws for a key that is used twice, or is no text", async () => {
  await using rig = await Rig.start(async (run) => {
    await run.sleep("grace", { afterMs: 1, key: "ann" });
    const outcomes = await Promise.allSettled([
      run.sleep("grace", { afterMs: 1, key: "ann" }),
      run.sleep("grace", { afterMs: 1, key: 1 as never }),
      run.waitFor("approve", { key: null as never }),
    ]);
    return outcomes.map((one) => one.status === "rejected" && one.reason instanceof TypeError);
  });
  assert.deepEqual(await (await rig.started()).result(), [true, true, true]);
});

test("adding or removing the key of a wait pauses a run", async () => {
  const bodyOf = (hasKeys: boolean): Body => async (run) => {
    const answers = [];
    for (const key of ["ann", "bob"]) {
      answers.push(await run.waitFor("approve", hasKeys ? { key } : {}));
    }
    return answers;
  };
  for (const hasKeys of [false, true]) {
    await using rig = await Rig.start(bodyOf(hasKeys));
    const run = await rig.started();
    await run.send("approve", "ann");
    await rig.cluster.advance(1_000);
    await rig.deploy(bodyOf(!hasKeys));
    await run.send("approve", "bob");
    await rig.cluster.advance(1_000);
    assert.match(`${(await run.status()).paused?.error}`, /adding or removing "key"/);
    await rig.deploy(bodyOf(hasKeys));
    assert.deepEqual(await run.result(), ["ann", "bob"]);
  }
});
