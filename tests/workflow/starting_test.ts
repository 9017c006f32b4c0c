/** What the start of a run asks of its storage. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { startNew } from "../../lib/services/workflow/run_handle.ts";
import { test } from "../harness.ts";
import { CountedStorage } from "./counted_storage.ts";
import { never, ONCE, pause, Rig } from "./rig.ts";

test("a process that exits right after start has used up no attempt", async () => {
  const storage = new CountedStorage();
  await using rig = await Rig.start((run) => run.step("a", never, ONCE), {
    backend: storage.backend,
  });
  await rig.runs.at("r", { system: rig.cluster.at(1).system }).start();
  storage.gate = never();
  rig.cluster.kill(1);
  await rig.cluster.advance(1_000);
  storage.gate = undefined;
  rig.body = (run) => run.step("a", ({ attempt, isRepeat }) => ({ attempt, isRepeat }), ONCE);
  await rig.cluster.restart(1);
  await rig.cluster.advance(20_000);
  assert.deepEqual(await rig.at().result(), { attempt: 1, isRepeat: false });
});

test("a run with a new id reaches its first steps after one write", async () => {
  const storage = new CountedStorage();
  const seen: string[][] = [];
  const note = () => seen.push(storage.take());
  await using rig = await Rig.start(async (run) => {
    await new Response("some ticks").text();
    await Promise.all([run.step("a", note), run.step("b", note)]);
  }, { backend: storage.backend });
  assert.equal(await startNew(rig.at()), true);
  await rig.at().result();
  assert.deepEqual(seen, [["write"], []]);
});

test("the result of a run needs no check while a write is under way, and else it does", async () => {
  const storage = new CountedStorage();
  await using rig = await Rig.start(async (run) => {
    await run.step("a", () => pause(100));
    await run.step("b", () => pause(100_000));
  }, { backend: storage.backend });
  const run = await rig.started();
  const write = Promise.withResolvers<void>();
  const checksOfResult = async () => {
    storage.take();
    run.result().catch(() => {});
    await rig.cluster.advance(50);
    write.resolve();
    await rig.cluster.advance(50);
    return storage.take().filter((request) => request === "check").length;
  };
  await rig.cluster.advance(50);
  storage.gate = write.promise;
  await rig.cluster.advance(100);
  assert.equal(await checksOfResult(), 0);
  assert.ok(await checksOfResult() > 0);
});

test("the first slot of a run is stored with its first attempt", async () => {
  const storage = new CountedStorage();
  await using rig = await Rig.start((run) => {
    storage.take();
    return run.step("a", () => storage.take());
  }, { backend: storage.backend, concurrency: { total: 1 } });
  const requests = await (await rig.started()).result() as string[];
  assert.deepEqual(requests.filter((request) => request === "write"), ["write"]);
});

test("neither start, nor a step, nor a message gets ahead of the first write", async () => {
  const storage = new CountedStorage();
  const { promise, resolve } = Promise.withResolvers<void>();
  const seen: string[] = [];
  await using rig: Rig = await Rig.start(async (run) => {
    const actor = await pul.context().system.spawn({ receive: () => seen.push("message") });
    await Promise.all([actor.ask(0), run.step("a", () => seen.push("step"))]);
  }, { backend: storage.backend });
  storage.gate = promise;
  const starting = startNew(rig.at()).then(() => seen.push("start"));
  await rig.cluster.advance(1_000);
  assert.deepEqual(seen, []);
  resolve();
  await starting;
  await rig.at().result();
  assert.deepEqual(seen.toSorted(), ["message", "start", "step"]);
});

test("start does not wait for code that hangs before its first step", async () => {
  for (const hang of [never, () => pause(60_000)]) {
    await using rig = await Rig.start(async (run) => {
      await hang();
      await run.step("late", () => {});
    });
    const began = rig.cluster.now();
    assert.equal(await startNew(rig.at()), true);
    assert.ok(rig.cluster.now() - began < 1_000);
    await rig.crash((run) => run.step("late", () => "stored"));
    assert.equal(await rig.at().result(), "stored");
  }
});

test("a start whose process dies before the first step fails, and can be repeated", async () => {
  await using rig: Rig = await Rig.start(() => rig.crashHere());
  rig.body = (run) => run.step("a", () => "stored");
  await assert.rejects(startNew(rig.at()));
  await rig.cluster.advance(20_000);
  assert.equal(await rig.at().start(), true);
  assert.equal(await rig.at().result(), "stored");
});

test("a repeated start costs one load, and runs none of the workflow", async () => {
  const storage = new CountedStorage();
  const calls: string[] = [];
  await using rig = await Rig.start((_run, name: string) => calls.push(name), {
    backend: storage.backend,
    idleMs: 100,
  });
  await (await rig.started("first")).result();
  await rig.cluster.advance(3_000);
  storage.take();
  assert.equal(await rig.at().start("second"), false);
  assert.deepEqual(storage.take(), ["load"]);
  assert.deepEqual(calls, ["first"]);
});

test("an id that was wrongly said to be new keeps its run, and no step runs again", async () => {
  const storage = new CountedStorage();
  const steps: string[] = [];
  await using rig = await Rig.start(async (run, name: string) => {
    await run.step("a", () => steps.push(name));
    return `${name} ${await run.waitFor("go")}`;
  }, { backend: storage.backend, idleMs: 100 });
  await rig.started("first");
  await rig.cluster.advance(3_000);
  storage.take();
  const run = rig.at();
  const [isNew, status] = await Promise.all([startNew(run, "second"), run.status()]);
  assert.equal(isNew, false);
  assert.deepEqual(status.waitingFor, ["go"]);
  assert.equal(storage.take().filter((request) => request === "refused").length, 1);
  await run.send("go", "on");
  assert.equal(await run.result(), "first on");
  assert.deepEqual(steps, ["first"]);
  assert.deepEqual(rig.warnings, []);
});

test("an id can be new again after a delete", async () => {
  await using rig = await Rig.start((run, name: string) => run.step("a", () => name));
  for (const name of ["first", "second"]) {
    assert.equal(await startNew(rig.at(), name), true);
    assert.equal(await rig.at().result(), name);
    await rig.at().$delete();
  }
});
