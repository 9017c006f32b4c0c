/** Mistakes fail a run or are logged, and the correct code next to each of them does neither. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { WARNINGS } from "../../lib/services/workflow/warnings.ts";
import { test } from "../harness.ts";
import { type Body, DAY, never, pause, Rig } from "./rig.ts";
import { CountedStorage } from "./counted_storage.ts";

const nap = (run: pul.WorkflowContext) => run.sleep("nap", { afterMs: 100 });
const work = (run: pul.WorkflowContext) => run.step("work", () => pause(10));

/** The warnings of one run. It gets two events after a second, and a third after a replay. */
async function warningsOf(body: Body): Promise<string[]> {
  await using rig = await Rig.start(body, { idleMs: 2_000 });
  const run = await rig.started();
  for (const ms of [1_000, 0, 10_000]) {
    await rig.cluster.advance(ms);
    if ((await run.status()).state !== "done") await run.send("go", true).catch(() => {});
  }
  await run.result();
  return [...new Set(rig.warnings)];
}

async function check(warning: string, wrong: Body[], right: Body[]): Promise<void> {
  for (const body of wrong) assert.deepEqual(await warningsOf(body), [warning], `${body}`);
  for (const body of right) assert.deepEqual(await warningsOf(body), [], `${body}`);
}

async function checkRefusal(message: RegExp, wrong: Body[], right: Body[]): Promise<void> {
  for (const body of wrong) await assert.rejects(warningsOf(body), { message }, `${body}`);
  await check("", [], right);
}

test("a wait fails the run if an earlier one would take its event", () =>
  checkRefusal(/the earlier wait "go#1" is open/, [
    async (run) => {
      await Promise.race([run.waitFor("go"), nap(run)]);
      await run.waitFor(["stop", "go"]).catch(() => {});
    },
    async (run) => {
      const deadline = nap(run);
      await work(run);
      await Promise.race([run.waitFor("go"), deadline]);
      await run.waitFor("go");
    },
    async (run) => {
      await Promise.race([run.waitFor("go"), nap(run)]);
      await run.waitFor("go");
    },
    async (run) => {
      await Promise.race([run.waitFor("go").then(Boolean), work(run)]);
      await work(run);
      await run.waitFor("go");
    },
  ], [
    (run) => Promise.all([run.waitFor("go"), run.waitFor("go"), run.waitFor("go")]),
    (run) =>
      Promise.all([run.waitFor(["ann", "go"]), nap(run).then(() => run.waitFor(["bob", "go"]))]),
    async (run) => {
      const approval = run.waitFor("go");
      while (!await Promise.race([approval, nap(run)]));
    },
    async (run) => {
      const over = new AbortController();
      await Promise.race([run.waitFor("go", { signal: over.signal }), nap(run)]);
      over.abort();
      await run.waitFor("go");
    },
    async (run) => {
      await run.waitFor("go", { timeoutMs: 100 }).catch(() => {});
      await run.waitFor("go");
    },
  ]));

test("warns of an await outside of steps, however short", () =>
  check(WARNINGS.awaitOutside, [
    () => pause(1),
    async (run) => (await pause(1), await work(run)),
    (run) => Promise.all([run.waitFor("go"), pause(1).then(() => work(run))]),
  ], [
    async (run) => {
      for (let n = 0; n < 300; n++) await run.step("add", () => n);
      for (let n = 0; n < 3; n++) await run.waitFor("go");
      for await (const _ of ReadableStream.from([1, 2])) await work(run);
    },
  ]));

test("a forgotten await of a step, a sleep, a wait or a child fails the run", () =>
  checkRefusal(/returned without awaiting/, [
    (run, isChild) => isChild || void run.child("part", pul.workflow("w"), { args: [true] }),
    (run, isLater) => isLater || (void work(run), run.continueWith(true)),
    (run) => (void run.step("mail", never), work(run)),
    (run) => (void run.sleep("cool off", { afterMs: DAY }), work(run)),
    (run) => Boolean(run.waitFor("approval")) && work(run),
    (run) => [1, 2].forEach(async () => await work(run)),
  ], [
    (run) => Promise.race([run.step("slow", never), run.waitFor("other"), nap(run)]),
    (run) => (void run.waitFor("other").then(() => {}), work(run)),
    async (run) => {
      const early = work(run);
      await nap(run);
      await early;
    },
  ]));

test("a retry runs the step whose forgotten await has been added", async () => {
  let receipts = 0;
  const receipt = (run: pul.WorkflowContext) => run.step("receipt", () => ++receipts);
  await using rig = await Rig.start((run) => work(run).then(() => void receipt(run)));
  const run = await rig.started();
  await assert.rejects(run.result(), /"receipt#1"/);
  await rig.deploy((run) => work(run).then(() => receipt(run)));
  await run.retry();
  assert.equal(await run.result(), 1);
});

test("the loser of a race, and what was aborted or cancelled, count as awaited", async () => {
  const helper = async (run: pul.WorkflowContext) => void await work(run);
  await check("", [], [
    ...[work, helper].map((loser): Body => async (run) => {
      const deadline = run.sleep("deadline", { afterMs: 50 }).then(() => "late");
      while (await Promise.race([deadline, loser(run)]) !== "late") await nap(run);
    }),
    async (run) => {
      const over = new AbortController();
      const approval = run.waitFor("approval", { signal: over.signal });
      if (await work(run) !== undefined) await approval;
      over.abort();
    },
  ]);

  await using rig = await Rig.start(async (run) => {
    const [first, second] = [run.step("a", never), run.step("b", never)];
    try {
      return [await first, await second];
    } catch {
      return "given up";
    }
  });
  const run = await rig.started();
  await rig.cluster.advance(100);
  await run.cancel();
  await rig.cluster.advance(1_000);
  assert.deepEqual(rig.warnings, []);
});

test("warns of output after the end of its step", () =>
  check(WARNINGS.lateEmit, [
    (run) => run.step("a", ({ emit }) => void setTimeout(() => emit(1), 10)).then(() => nap(run)),
  ], [
    (run) => Promise.race([run.step("a", ({ emit }) => pause(200).then(() => emit(1))), nap(run)]),
  ]));

test("the promise of a step that has ended wins a race against a constant", async () => {
  await using rig = await Rig.start(async (run) => {
    const step = run.step("a", () => "step");
    await nap(run);
    return await Promise.race([step, "constant"]);
  });
  assert.equal(await (await rig.started()).result(), "step");
});

test("status names the events that no wait has taken", async () => {
  await using rig = await Rig.start((run) => run.waitFor("approval"));
  const run = await rig.started();
  assert.equal("untaken" in await run.status(), false);
  for (const name of ["aproval", "aproval", "approval"]) await run.send(name);
  assert.deepEqual((await rig.until("done")).untaken, ["aproval"]);
});

test("a parent says why it waits when the commands to its child keep failing", async () => {
  const storage = new CountedStorage();
  const load = (key: string) => {
    if (key === '"r"') return storage.records.load(key);
    throw new pul.PulsingRuntimeError("Cannot read it: damaged", { kind: "storage-corrupt" });
  };
  await using rig: Rig = await Rig.start(
    (run) => run.child("part", pul.workflow("w")),
    { backend: () => ({ ...storage.backend(), load }) },
  );
  await rig.started();
  await rig.cluster.advance(10_000);
  const told = rig.warnings.filter((one) => one.includes("its message to another run fails"));
  assert.equal(told.length, 1);
});
