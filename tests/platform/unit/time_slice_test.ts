/** A quota spreads steps over turns, unless its clock stands still. */

import assert from "node:assert/strict";
import { ManualClock } from "../../../lib/testing/mod.ts";
import { systemClock } from "../../../lib/base/platform/clock.ts";
import { TurnQuota } from "../../../lib/base/platform/time_slice.ts";
import { test } from "../../harness.ts";

test("a quota lets the same number of steps go in each turn, and then rests", async () => {
  const deferred: (() => void)[] = [];
  let now = 0;
  const defer = (callback: () => void) => void deferred.push(callback);
  const quota = new TurnQuota({ ...systemClock, now: () => now++, defer }, 4);
  for (let round = 0; round < 2; round++) {
    const done: number[] = [];
    for (let step = 0; step < 10; step++) {
      void Promise.resolve(quota.step()).then(() => done.push(step));
    }
    for (const expected of [[0, 1, 2, 3], [4, 5, 6, 7], [8, 9]]) {
      await Promise.resolve();
      assert.deepEqual(done.splice(0), expected);
      deferred.shift()!();
    }
    assert.equal(deferred.length, 0);
  }
});

test("no step waits for a manual clock", async () => {
  const clock = new ManualClock();
  const quota = new TurnQuota(clock, 4);
  for (let steps = 1; steps < 20; steps++) {
    for (let step = 0; step < steps; step++) assert.equal(quota.step(), undefined);
    await clock.advance(1);
  }
});
