/** Calls of `start` and `send` whose node dies before it answers. */

import assert from "node:assert/strict";
import { Envelope } from "../../lib/actors/actor/calls/envelope.ts";
import { TraceChain } from "../../lib/actors/actor/calls/trace_chain.ts";
import { runInEnvelope } from "../../lib/actors/actor/current_call.ts";
import { startNew } from "../../lib/services/workflow/run_handle.ts";
import type * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { CountedStorage } from "./counted_storage.ts";
import { type Body, never, Rig } from "./rig.ts";

const twoEvents: Body = async (
  run,
  ...args
) => [args, await run.waitFor("a"), await run.waitFor("a")];

/** One host, whose next write can be made to kill it before or after it is stored. */
async function startRig(body: Body, options: pul.WorkflowOptions = {}) {
  const storage = new CountedStorage();
  let death: "before" | "after" | undefined;
  const backend = (): pul.EntityStorage => ({
    ...storage.backend(),
    commit(key, record, expected) {
      const moment = death;
      death = undefined;
      const revision = moment === "before" ? 0 : storage.records.commit(key, record, expected);
      if (moment === undefined) return revision;
      rig.cluster.kill(rig.cluster.nodes.findIndex((node) => node.system === host()));
      return never();
    },
  });
  const rig: Rig = await Rig.start(body, { ...options, backend });
  const host = () => rig.cluster.at(1).system;
  /** Makes a call during which the host dies, and starts a new host. */
  const cutOff = async <T>(moment: typeof death, call: () => Promise<T>): Promise<T> => {
    death = moment;
    const answer = call();
    answer.catch(() => {});
    await rig.cluster.until(() => death === undefined);
    await rig.cluster.restart(1);
    return await rig.cluster.run(answer);
  };
  return Object.assign(rig, { cutOff });
}

for (const moment of ["before", "after"] as const) {
  test(`start and send with an id take effect once if the host dies ${moment} the write`, async () => {
    await using rig = await startRig(twoEvents);
    const changed = <T>(call: (value: number[]) => Promise<T>) => () => {
      const value = [1];
      const answer = call(value);
      value.push(2);
      return answer;
    };
    assert.equal(await rig.cutOff(moment, changed((value) => rig.at().start(value))), true);
    await rig.until("waiting");
    await rig.cutOff(moment, changed((value) => rig.at().send("a", value, { id: "first" })));
    await rig.at().send("a", "last");
    assert.deepEqual(await rig.at().result(), [[[1]], [1], "last"]);
    assert.equal(await rig.at().start(), false);
  });
}

test("a repeated start has the user of its caller", async () => {
  await using rig = await startRig((run) => run.user);
  const ann = new Envelope(undefined, undefined);
  ann.chain = new TraceChain(undefined, '"ann"');
  await rig.cutOff("before", () => runInEnvelope(ann, () => rig.at().start()));
  assert.equal(await rig.at().result(), "ann");
});

test("send without an id is not repeated", async () => {
  await using rig = await startRig(twoEvents);
  await rig.started();
  await rig.until("waiting");
  await assert.rejects(rig.cutOff("after", () => rig.at().send("a")), { kind: "node-lost" });
});

/** Starts the run "r" with a call that is cut off before it reaches the host. */
async function startUnheard(rig: Rig, options: pul.CallOptions = {}): Promise<boolean> {
  await rig.at().status();
  rig.cluster.clog(0, 1);
  const answer = rig.at().$with(options).start();
  answer.catch(() => {});
  await rig.cluster.advance(10);
  rig.cluster.kill(1);
  rig.cluster.unclog(0, 1);
  if (Object.keys(options).length === 0) await rig.cluster.restart(1);
  return await rig.cluster.run(answer);
}

test("a repeated start answers false if another call has started the run", async () => {
  await using rig = await startRig(twoEvents);
  await rig.started();
  assert.equal(await startUnheard(rig), false);
});

test("a repeated start fails if the stored start does not tell who has made it", async () => {
  await using rig = await startRig(twoEvents);
  await startNew(rig.at());
  await assert.rejects(startUnheard(rig), { kind: "node-lost" });
});

test("a start is not repeated if its run may have ended and expired since", async () => {
  await using rig = await startRig(() => "done", { keepMs: 0 });
  await assert.rejects(startUnheard(rig), { kind: "node-lost" });
  assert.equal((await rig.at().status()).state, "not-started");
});

test("a repeated start ends with its timeout, and never claims that nothing has started", async () => {
  await using rig = await startRig(twoEvents);
  const before = rig.cluster.now();
  await assert.rejects(
    startUnheard(rig, { timeoutMs: 3_000 }),
    ({ kind }: pul.PulsingError) => kind === "node-lost" || kind === "timeout",
  );
  assert.ok(rig.cluster.now() - before < 3_500);
});

test("a repeated start ends when its signal aborts", async () => {
  await using rig = await startRig(twoEvents);
  await rig.at().status();
  const stop = new AbortController();
  const answer = rig.at().$with({ signal: stop.signal }).start();
  const rejected = assert.rejects(answer, { message: "enough" });
  rig.cluster.kill(1);
  await rig.cluster.advance(500);
  stop.abort(new Error("enough"));
  await rig.cluster.run(rejected);
});
