/** The dispatcher: turns of actors, and turns of the event loop between them. */

import assert from "node:assert/strict";
import { Dispatcher, type Runnable } from "../../../lib/actors/actor/dispatch.ts";
import { resolveLimits } from "../../../lib/base/limits.ts";
import { silentLogger } from "../../../lib/base/platform/logger.ts";
import { ManualClock } from "../../../lib/testing/mod.ts";
import { test } from "../../harness.ts";

/** Has a number of messages, and records its turns. */
class Busy implements Runnable {
  readonly #name: string;
  readonly #turns: string[];
  left: number;

  constructor(name: string, left: number, turns: string[]) {
    this.#name = name;
    this.left = left;
    this.#turns = turns;
  }

  get hasWork(): boolean {
    return this.left > 0;
  }

  runMessages(budget: number): number {
    const handled = Math.min(budget, this.left);
    this.left -= handled;
    this.#turns.push(`${this.#name}${handled}`);
    return handled;
  }
}

function dispatcherOf(limits: { throughput: number; turnMessages: number }) {
  const clock = new ManualClock();
  const timing = { busyMs: 0, delayMs: 0, isResting: false };
  return { clock, dispatcher: new Dispatcher(clock, resolveLimits(limits), silentLogger, timing) };
}

// Promise in reference/actors.md: Turns
test("Dispatcher lets an actor handle throughput messages before the next actor", async () => {
  const turns: string[] = [];
  const { dispatcher } = dispatcherOf({ throughput: 3, turnMessages: 100 });
  for (const name of ["a", "b"]) dispatcher.schedule(new Busy(name, 7, turns));
  await Promise.resolve();
  assert.deepEqual(turns, ["a3", "b3", "a3", "b3", "a1", "b1"]);
});

// Promise in reference/actors.md: Turns
test("Dispatcher lets the event loop continue after turnMessages", async () => {
  const turns: string[] = [];
  const { clock, dispatcher } = dispatcherOf({ throughput: 2, turnMessages: 4 });
  const busy = new Busy("a", 10, turns);
  dispatcher.schedule(busy);
  await Promise.resolve();
  assert.deepEqual([turns.splice(0), busy.left], [["a2", "a2"], 6]);
  await Promise.resolve();
  assert.deepEqual(turns, [], "microtasks alone do not go on");
  await clock.settle();
  assert.deepEqual([turns, busy.left], [["a2", "a2", "a2"], 0]);
});

test("Dispatcher runs the other actors when the turn of one throws", async () => {
  const turns: string[] = [];
  const { dispatcher } = dispatcherOf({ throughput: 2, turnMessages: 4 });
  let isBroken = true;
  dispatcher.schedule({
    get hasWork() {
      return isBroken;
    },
    runMessages() {
      isBroken = false;
      throw new Error("a bug");
    },
  });
  dispatcher.schedule(new Busy("b", 1, turns));
  await Promise.resolve();
  assert.deepEqual(turns, ["b1"]);
});
