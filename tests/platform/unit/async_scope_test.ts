/** A scope keeps its value wherever an `AsyncLocalStorage` does, and neither disturbs the other. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import {
  AsyncScope,
  captureValues,
  isUsableSlot,
  runWithValues,
} from "../../../lib/base/platform/async_scope.ts";
import { test } from "../../harness.ts";

const LATER: Readonly<Record<string, (callback: () => void) => unknown>> = {
  "then": (callback) => Promise.resolve().then(callback),
  "queueMicrotask": (callback) => queueMicrotask(callback),
  "setTimeout": (callback) => setTimeout(callback),
  "a bound function": (callback) => queueMicrotask(AsyncLocalStorage.bind(callback)),
};

for (const [name, later] of Object.entries(LATER)) {
  test(`AsyncScope: nested with another one and an AsyncLocalStorage, holds in ${name}`, async () => {
    const all = [new AsyncScope<number>(), new AsyncScope<number>()] as const;
    const storage = new AsyncLocalStorage<number>();
    const values = () => [all[0].get(), all[1].get(), storage.getStore()];
    const seen = () => new Promise((resolve) => later(() => resolve(values())));
    const nested = [
      all[0].run(1, () => storage.run(3, () => all[1].run(2, seen))),
      storage.run(3, () => all[0].run(9, () => all[0].run(1, seen))),
      storage.run(
        3,
        () => all[0].run(1, () => runWithValues(undefined, () => all[1].run(2, seen))),
      ),
      storage.run(9, () => runWithValues(storage.run(3, captureValues), seen)),
      seen(),
    ];
    const none = undefined;
    assert.deepEqual(await Promise.all(nested), [
      [1, 2, 3],
      [1, none, 3],
      [none, 2, none],
      [none, none, 3],
      [none, none, none],
    ]);
  });
}

test("AsyncScope: ends with its function, also when that throws", () => {
  const scope = new AsyncScope<number>();
  scope.run(1, () => {
    assert.throws(() => scope.run(2, () => assert.fail("thrown")));
    assert.equal(scope.get(), 1);
  });
  assert.equal(scope.get(), undefined);
});

test("isUsableSlot: refuses a slot that is gone, or that AsyncLocalStorage does not use", () => {
  let context: Record<symbol, unknown> | undefined;
  const apart = { getAsyncContext: () => context, setAsyncContext: (to: never) => context = to };
  for (const slot of [{}, apart]) assert.equal(isUsableSlot(slot as never), false);
});

if ("Deno" in globalThis) {
  test("isUsableSlot: accepts that of this Deno, without which local calls take thrice as long", () => {
    const deno = Reflect.get(Object(globalThis), "Deno");
    assert.ok(isUsableSlot(Reflect.get(deno, Reflect.get(deno, "internal")).core));
  });
}
