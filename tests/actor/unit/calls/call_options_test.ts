import assert from "node:assert/strict";
import { withCallOptions } from "../../../../lib/actor/calls/call_options.ts";
import { ManualClock } from "../../../../lib/testing/mod.ts";
import { type Clock, systemClock } from "../../../../lib/world/clock.ts";
import { test } from "../../../harness.ts";

test("a call that is slow to send times out at its deadline, not after it", async () => {
  const timers = new ManualClock();
  let now = 100;
  const clock: Clock = { ...systemClock, now: () => now, setTimer: timers.setTimer.bind(timers) };
  const target = { path: undefined, actorId: "1".repeat(32), nodeId: "2".repeat(32) };
  const wait = { clock, options: { timeoutMs: 50 }, operation: "work", target, from: undefined };
  let isCancelled = false;
  const reply = withCallOptions(wait, (deadline) => {
    assert.equal(deadline, 150);
    now += 20;
    return { reply: new Promise(() => {}), cancel: () => isCancelled = true };
  });
  const failed = assert.rejects(reply, { kind: "timeout", durationMs: 50 });
  await timers.advance(29);
  assert.equal(isCancelled, false);
  await timers.advance(1);
  assert.equal(isCancelled, true);
  await failed;
});
