/** Callbacks that share the listener of a signal behave like listeners of their own. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { getEventListeners } from "node:events";
import { whenAborted } from "../../../lib/base/platform/when_aborted.ts";
import { runtime, test } from "../../harness.ts";
import { startScript } from "../../tools/other_runtime.ts";

const listenersOf = (signal: AbortSignal) => getEventListeners(signal, "abort").length;

test("an abort reaches the callbacks that are left, in order, and leaves no listener", () => {
  const controller = new AbortController();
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
  assert.equal(listenersOf(controller.signal), 0);
});

test("a callback that is added during or after the abort is not called", () => {
  const controller = new AbortController();
  const removers: (() => void)[] = [];
  let calls = 0;
  const listen = () => removers.push(whenAborted(controller.signal, () => calls++));
  whenAborted(controller.signal, listen);
  controller.abort();
  listen();
  assert.deepEqual([removers.length, calls], [2, 0]);
  for (const remove of removers) remove();
  assert.equal(listenersOf(controller.signal), 0);
});

test("a signal has one listener from its first callback to its last, again and again", () => {
  const controller = new AbortController();
  const { signal } = controller;
  let calls = 0;
  const removers = Array.from({ length: 3 }, () => whenAborted(signal, () => calls++));
  const counts = removers.map((remove) => {
    remove();
    return listenersOf(signal);
  });
  assert.deepEqual(counts, [1, 1, 0]);
  whenAborted(signal, () => calls++);
  for (const remove of removers) remove(); // a second time
  controller.abort();
  assert.equal(calls, 1);
});

test("a callback does not get the async values of the code that added an earlier one", () => {
  const controller = new AbortController();
  const user = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  for (const name of ["Ada", "Bob"]) {
    user.run(name, () => whenAborted(controller.signal, () => seen.push(user.getStore())));
  }
  user.run("aborter", () => controller.abort());
  assert.deepEqual(seen, ["aborter", "aborter"]);
});

test("what a callback throws is an uncaught error, and the later callbacks still run", async () => {
  const url = new URL("./throwing_callback_script.ts", import.meta.url);
  await using script = await startScript(runtime, url);
  assert.equal(script.line, "later callback, abort has returned, uncaught: broken");
});
