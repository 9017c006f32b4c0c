import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";

test("a workflow takes an event, retries a step, sleeps and streams", async () => {
  await using system = await pul.actorSystem({ logger: pul.silentLogger });
  const Refund = pul.workflow("refund", async (run, cents: number) => {
    const isApproved = await run.waitFor<boolean>("approval");
    await run.sleep("cool off", { afterMs: 1 });
    return await run.step("pay", async ({ emit, attempt }) => {
      await emit(attempt);
      if (attempt === 1) throw new Error("busy");
      return isApproved ? cents : 0;
    }, { minBackoffMs: 0 });
  }, { backend: "memory", system });
  const refund = Refund.at("order-7");
  assert.equal(await refund.start(250), true);
  assert.equal(await refund.start(1), false);
  const output = Array.fromAsync(refund.output());
  await refund.send("approval", true);
  assert.equal(await refund.result(), 250);
  assert.deepEqual(await output, [
    { kind: "item", index: 0, step: "pay#1", value: 1 },
    { kind: "retry", index: 1, step: "pay#1" },
    { kind: "item", index: 2, step: "pay#1", value: 2 },
  ]);
  const { state, steps } = await refund.status();
  assert.equal(state, "done");
  assert.deepEqual(steps.map(({ name, state, attempts }) => [name, state, attempts]), [
    ["approval", "done", 0],
    ["cool off", "done", 0],
    ["pay", "done", 2],
  ]);
  assert.deepEqual(await Array.fromAsync(Refund.keys({ state: "done" })), ["order-7"]);
  assert.deepEqual(await Array.fromAsync(Refund.keys({ state: "failed" })), []);
});
