import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { nextTick } from "node:process";
import { afterTicks } from "../../../lib/base/platform/after_ticks.ts";
import { test } from "../../harness.ts";

/** Takes a tick for each 1 and a microtask for each 0, and then calls back. */
function hop(path: string, callback: () => void): void {
  if (path === "") return callback();
  const queue = path.startsWith("1") ? nextTick : queueMicrotask;
  queue(() => hop(path.slice(1), callback));
}

function pathsUpTo(length: number): string[] {
  return Array.from({ length: 2 ** (length + 1) - 1 }, (_, n) => (n + 1).toString(2).slice(1));
}

test("afterTicks calls back after any mix of ticks and microtasks, and before an immediate", async () => {
  for (const work of pathsUpTo(6)) {
    for (const caller of pathsUpTo(3)) {
      const seen: string[] = [];
      const immediate = new Promise((resolve) => setImmediate(resolve));
      hop(work, () => seen.push("work"));
      hop(caller, () => {
        afterTicks(() => seen.push("rest"));
        hop(work, () => seen.push("work"));
      });
      await immediate;
      assert.deepEqual(seen, ["work", "work", "rest"], `work "${work}", caller "${caller}"`);
    }
  }
});

test("afterTicks keeps the order and the async values of its callers", async () => {
  const storage = new AsyncLocalStorage<number>();
  const seen: unknown[] = [];
  for (const n of [1, 2, 3]) storage.run(n, afterTicks, () => seen.push(storage.getStore()));
  await new Promise<void>(afterTicks);
  assert.deepEqual(seen, [1, 2, 3]);
});

test("afterTicks of two copies of the package do not wait for each other", async () => {
  const path = "../../../lib/base/platform/after_ticks.ts?copy";
  const copy = await import(path);
  assert.notEqual(copy.afterTicks, afterTicks);
  await Promise.all([new Promise<void>(afterTicks), new Promise(copy.afterTicks)]);
});
