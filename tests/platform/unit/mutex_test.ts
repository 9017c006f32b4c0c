import assert from "node:assert/strict";
import { Mutex } from "../../../lib/base/platform/mutex.ts";
import { test } from "../../harness.ts";

test("mutex: a synchronous task runs at once, without a promise", () => {
  const mutex = new Mutex();
  assert.equal(mutex.run(() => 7), 7);
  assert.throws(() => mutex.run(() => assert.fail("broken")), /broken/);
  assert.deepEqual([mutex.run(() => 8), mutex.waiting], [8, 0]);
});

test("mutex: tasks wait for the running one and run in order, even if one fails", async () => {
  const mutex = new Mutex();
  const done: string[] = [];
  const { promise, reject } = Promise.withResolvers<void>();
  const first = mutex.run(() => promise);
  const second = mutex.run(async () => {
    await Promise.resolve();
    done.push("second");
  });
  const third = mutex.run(() => void done.push("third"));
  assert.equal(mutex.waiting, 3);
  reject(new Error("broken"));
  await assert.rejects(async () => await first, /broken/);
  await second;
  await third;
  assert.deepEqual(done, ["second", "third"]);
  await Promise.resolve();
  assert.equal(mutex.waiting, 0);
});
