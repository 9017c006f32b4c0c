/** The signal of a group of calls behaves as any other. */

import assert from "node:assert/strict";
import { callGroup, whenAborted } from "../../../../lib/actors/actor/calls/call_group.ts";
import { test } from "../../../harness.ts";

test("an abort reaches the callbacks that are left, in order, with or without a group", () => {
  for (const controller of [callGroup(), new AbortController()]) {
    const called: string[] = [];
    const listen = (name: string) => whenAborted(controller.signal, () => called.push(name));
    listen("first");
    const removeBefore = listen("removed before");
    whenAborted(controller.signal, () => removeMeanwhile());
    const removeMeanwhile = listen("removed meanwhile");
    listen("last");
    removeBefore();
    controller.abort();
    assert.deepEqual(called, ["first", "last"]);
  }
});
