import assert from "node:assert/strict";
import { CurrentActor } from "../../../lib/actors/worker/current_actor.ts";
import { test } from "../../harness.ts";

test("CurrentActor: the other thread sees which actor is set, until it is cleared", () => {
  const [one, other, zeros] = ["a".repeat(32), "b".repeat(32), "0".repeat(32)] as const;
  const written = new CurrentActor();
  const read = new CurrentActor(written.memory);
  const seen = () => [read.isSet, read.is(one), read.is(other), read.is(zeros)];
  assert.deepEqual(seen(), [false, false, false, false]);
  written.set(one);
  assert.deepEqual(seen(), [true, true, false, false]);
  written.set(zeros);
  assert.deepEqual(seen(), [true, false, false, true]);
  written.clear(3);
  assert.deepEqual([...seen(), read.actors], [false, false, false, false, 3]);
});
