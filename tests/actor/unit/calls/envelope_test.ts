/** The callbacks for the case that the caller of a message gives up. */

import assert from "node:assert/strict";
import { Envelope } from "../../../../lib/actors/actor/calls/envelope.ts";
import { seededRandom } from "../../../../lib/base/platform/random.ts";
import { test } from "../../../harness.ts";

test("Envelope calls the callbacks that are left at a cancel, once and in their order", () => {
  for (let seed = 0; seed < 200; seed++) {
    const [random, envelope] = [seededRandom(seed), new Envelope(undefined, undefined)];
    const left = new Map<number, () => void>();
    const called: number[] = [];
    for (let step = 0; step < 6; step++) {
      left.set(step, envelope.whenCancelled(() => called.push(step)));
      const removed = random.next() % 6;
      left.get(removed)?.();
      left.delete(removed);
    }
    envelope.abandon(() => new Error("stopped"));
    envelope.cancel(new Error("too late"));
    assert.deepEqual(called, [...left.keys()], `seed ${seed}`);
  }
});

test("Envelope gives the error of an abandon to a callback whose predecessor was removed", () => {
  const [envelope, error] = [new Envelope(undefined, undefined), new Error("stopped")];
  const reasons: unknown[] = [];
  const remove = envelope.whenCancelled(() => reasons.push("removed"));
  envelope.whenCancelled((reason) => reasons.push(reason));
  remove();
  envelope.abandon(() => error);
  assert.deepEqual(reasons, [error]);
});
