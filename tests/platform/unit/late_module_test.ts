import assert from "node:assert/strict";
import { HigherModule, LateModule } from "../../../lib/base/platform/late_module.ts";
import { test } from "../../harness.ts";

test("a late module is imported once, and its callers resume in order", async () => {
  let imports = 0;
  const module = new LateModule(() => Promise.resolve({ number: ++imports }));
  const resumed: string[] = [];
  await Promise.all(["a", "b"].map((name) => module.load().then(() => resumed.push(name))));
  assert.deepEqual([await module.load(), module.loaded, resumed], [{ number: 1 }, { number: 1 }, [
    "a",
    "b",
  ]]);
});

test("a late module is imported again after a failure", async () => {
  const results = [() => Promise.reject(new Error("not now")), () => Promise.resolve("code")];
  const module = new LateModule(() => results.shift()!());
  await assert.rejects(module.load(), /not now/);
  assert.equal(await module.load(), "code");
});

test("a higher module says what to import until it is provided", async () => {
  const module = new HigherModule<string>("back up");
  await assert.rejects(module.load(), {
    kind: "unsupported",
    message: 'Cannot back up: import "@pulsing/core" first',
  });
  module.provide(() => Promise.resolve("code"));
  assert.equal(await module.load(), "code");
});
