/** When a silent link gets a ping, and when it is given up. */

import assert from "node:assert/strict";
import * as fc from "../../tools/properties.ts";
import {
  KeepAlive,
  type KeepAliveAction,
  type KeptLink,
  Silence,
} from "../../../lib/actors/link/keep_alive.ts";
import { ManualClock } from "../../../lib/testing/mod.ts";
import { test } from "../../harness.ts";

const LIMITS = { linkIdleMs: 5, linkTimeoutMs: 15 };

test("Silence: the whole table", () => {
  // For each check: whether the link is needed, and what was sent and heard since the last one.
  type Check = [isNeeded: boolean, sentBytes: number, isHeard: boolean, action: KeepAliveAction];
  const rows: Readonly<Record<string, Check[]>> = {
    "a side that has sent nothing pings": [[true, 0, true, "ping"], [true, 0, true, "ping"]],
    "a side that sends and hears does not": [[true, 9, true, "none"], [true, 9, true, "none"]],
    "a silent link gets pings, then it is given up": [
      [true, 9, false, "none"],
      [true, 9, false, "ping"],
      [true, 9, false, "ping"],
      [true, 9, false, "give-up"],
    ],
    "whatever arrives ends the silence": [
      [true, 9, false, "none"],
      [true, 9, false, "ping"],
      [true, 9, true, "none"],
      [true, 9, false, "ping"],
    ],
    "a silent link that is not needed is left alone": [
      [false, 0, false, "none"],
      [false, 9, false, "none"],
      [false, 0, false, "none"],
      [false, 0, false, "none"],
      [false, 0, false, "none"],
    ],
    "a side that only listens pings, also on a link that is not needed": [
      [false, 0, true, "ping"],
      [false, 9, true, "none"],
      [false, 0, false, "none"],
    ],
    "silence counts from when the link is needed": [
      [false, 0, false, "none"],
      [false, 0, false, "none"],
      [false, 0, false, "none"],
      [false, 0, false, "none"],
      [true, 9, false, "none"],
      [true, 9, false, "ping"],
      [true, 9, false, "ping"],
      [true, 9, false, "give-up"],
    ],
    "silence counts from 0 each time the link is needed again": [
      [true, 9, false, "none"],
      [true, 9, false, "ping"],
      [true, 9, false, "ping"],
      [false, 9, false, "none"],
      [true, 9, false, "none"],
    ],
  };
  for (const [what, checks] of Object.entries(rows)) {
    const silence = new Silence();
    let sentBytes = 0;
    for (const [index, [isNeeded, sent, isHeard, action]] of checks.entries()) {
      if (isHeard) silence.end();
      assert.equal(
        silence.check(isNeeded, sentBytes += sent, LIMITS),
        action,
        `${what}, check ${index}`,
      );
    }
  }
});

test("Silence: a link is given up after linkTimeoutMs in which it was needed (property)", async () => {
  const step = fc.record({
    isNeeded: fc.boolean(),
    isHeard: fc.boolean(),
    sent: fc.nat({ max: 1 }),
  });
  await fc.assert(fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
    const silence = new Silence();
    let [silentMs, sentBytes] = [0, 0];
    for (const { isNeeded, isHeard, sent } of steps) {
      if (isHeard) silence.end();
      if (isHeard || !isNeeded) silentMs = 0;
      const action = silence.check(isNeeded, sentBytes += sent, LIMITS);
      assert.equal(action === "give-up", isNeeded && silentMs >= LIMITS.linkTimeoutMs);
      if (!isNeeded) assert.equal(action, isHeard && sent === 0 ? "ping" : "none");
      if (isNeeded) silentMs += LIMITS.linkIdleMs;
    }
  }));
});

/** A thousand links that count how often they are checked. */
function watched(probed: (nodeId: string) => boolean) {
  const clock = new ManualClock();
  const links = new Map<string, KeptLink>();
  const checks: [string, boolean][] = [];
  const rounds: number[] = [];
  for (let n = 0; n < 1_000; n++) {
    const nodeId = `node-${n}`;
    links.set(nodeId, { nodeId, checkAlive: (isProbed) => void checks.push([nodeId, isProbed]) });
  }
  const keepAlive = new KeepAlive({
    clock,
    limits: LIMITS,
    links: () => links.values(),
    isProbed: probed,
    onChecked: () => void rounds.push(checks.length),
  });
  return { clock, links, checks, rounds, keepAlive };
}

test("KeepAlive: one timer for a thousand links, each checked every linkIdleMs", async () => {
  const { clock, checks, rounds, keepAlive } = watched((nodeId) => nodeId === "node-7");
  assert.equal(clock.pendingTimers, 0);
  for (let n = 0; n < 1_000; n++) keepAlive.start();
  assert.equal(clock.pendingTimers, 1);
  await clock.advance(LIMITS.linkIdleMs - 1);
  assert.equal(checks.length, 0);
  await clock.advance(1);
  assert.equal(checks.length, 1_000);
  assert.deepEqual(checks.filter(([, isProbed]) => isProbed), [["node-7", true]]);
  await clock.advance(2 * LIMITS.linkIdleMs);
  assert.deepEqual([checks.length, clock.pendingTimers], [3_000, 1]);
  assert.deepEqual(rounds, [1_000, 2_000, 3_000]);
  keepAlive.stop();
  assert.equal(clock.pendingTimers, 0);
});

test("KeepAlive: stops when a check ends the last link", async () => {
  const { clock, links, keepAlive } = watched(() => false);
  for (const link of links.values()) {
    link.checkAlive = () => {
      links.delete(link.nodeId);
      if (links.size === 0) keepAlive.stop();
    };
  }
  keepAlive.start();
  await clock.advance(LIMITS.linkIdleMs);
  assert.deepEqual([links.size, clock.pendingTimers], [0, 0]);
  keepAlive.start();
  assert.equal(clock.pendingTimers, 1);
  keepAlive.stop();
});
