import assert from "node:assert/strict";
import { type Activity, LoopWatch } from "../../../lib/actors/actor/loop_watch.ts";
import type { Clock } from "../../../lib/base/platform/clock.ts";
import { test } from "../../harness.ts";

const [ONE, TWO] = ["one", "two"].map((method) => ({ cell: { label: "a" }, method })) as [
  Activity,
  Activity,
];

/** A thread whose time can pass without its timers, as it does in a block. */
function thread() {
  let now = 0;
  let timer: { dueAt: number; fire(): void } | undefined;
  const state = { readings: 0, blocks: [] as unknown[] };
  const clock: Clock = {
    now: () => (state.readings++, now),
    wallTime: () => now,
    defer: () => assert.fail("nothing is deferred"),
    setTimer(fire, delayMs) {
      timer = { dueAt: now + delayMs, fire };
      return { cancel: () => timer = undefined };
    },
  };
  const watch = new LoopWatch(clock, clock, ({ ms, by, isCertain }) => {
    state.blocks.push([by?.method, ms, isCertain]);
  });
  const idle = (ms: number) => {
    const end = now + ms;
    while (timer !== undefined && timer.dueAt <= end) {
      const { dueAt, fire } = timer;
      [now, timer] = [Math.max(now, dueAt), undefined];
      fire();
    }
    now = end;
  };
  return { watch, state, idle, compute: (ms: number) => now += ms, hasTimer: () => !!timer };
}

const CASES: Record<string, [(on: ReturnType<typeof thread>) => unknown, unknown[]]> = {
  "code that is timed": [({ watch, compute }) => watch.run(TWO, () => compute(300)), [[
    "two",
    300,
    true,
  ]]],
  "a short time": [({ watch, compute }) => watch.run(TWO, () => compute(199)), []],
  "inner code, not the code around it": [
    ({ watch, compute }) => watch.run(ONE, () => watch.run(TWO, () => compute(300))),
    [["two", 300, true]],
  ],
  "code after an await": [({ watch, compute }) => (compute(900), watch.resumed(TWO)), [[
    "two",
    800,
    false,
  ]]],
  "code that makes a call next, not the called actor": [
    ({ watch, compute }) => (compute(900), watch.time(ONE, () => {}, TWO)),
    [["two", 800, false]],
  ],
  "code that nothing follows": [({ compute }) => compute(900), [[undefined, 800, false]]],
  "a long wait": [({ watch, idle }) => (idle(5_000), watch.resumed(TWO)), []],
  "a wait that outlasts the timer": [({ watch, idle }) => (idle(60_000), watch.resumed(TWO)), []],
};

for (const [name, [act, blocks]] of Object.entries(CASES)) {
  test(`LoopWatch reports ${blocks.length} blocks for ${name}`, () => {
    const on = thread();
    on.watch.run(ONE, () => {});
    act(on);
    on.idle(1_000);
    assert.deepEqual(on.state.blocks, blocks);
  });
}

test("LoopWatch reads the clock at a bounded rate, unless somebody looks", () => {
  const { watch, state, idle } = thread();
  const flood = () => {
    state.readings = 0;
    for (let call = 0; call < 10_000; call++) watch.run(ONE, () => {});
    return state.readings;
  };
  assert.ok(flood() < 1_010);
  idle(100);
  assert.ok(flood() >= 1_000, "it begins again in the next period");
  watch.onBusy = () => {};
  idle(100);
  assert.equal(flood(), 20_000);
});

test("LoopWatch has no timer when its thread is idle or has stopped", () => {
  const { watch, idle, hasTimer } = thread();
  assert.ok(!hasTimer());
  watch.run(ONE, () => {});
  idle(10_100);
  assert.ok(!hasTimer());
  watch.run(ONE, () => watch.stop());
  watch.keepAwake();
  assert.ok(!hasTimer());
});
