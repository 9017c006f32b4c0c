import assert from "node:assert/strict";
import { PulsingTimeoutError } from "../../../../lib/base/errors.ts";
import { withCallOptions } from "../../../../lib/actors/actor/calls/call_options.ts";
import { ManualClock } from "../../../../lib/testing/mod.ts";
import { type Clock, systemClock } from "../../../../lib/base/platform/clock.ts";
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

test("a caller whose deadline has passed gets its own timeout, even if its timer is late", async () => {
  for (const [failedAtMs, operation] of [[49, "inner"], [60, "outer"]] as const) {
    let nowMs = 0;
    const clock = { ...systemClock, now: () => nowMs, setTimer: () => ({ cancel() {} }) };
    const { promise: reply, reject } = Promise.withResolvers();
    const wait = { clock, options: { timeoutMs: 50 }, operation: "outer", from: undefined };
    const answer = withCallOptions(
      { ...wait, target: {} as never },
      () => ({ reply, cancel() {} }),
    );
    nowMs = failedAtMs;
    reject(new PulsingTimeoutError("inner", 45));
    await assert.rejects(answer, { kind: "timeout", operation });
  }
});
