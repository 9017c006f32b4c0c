import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { DEFAULT_LIMITS, type Limits, resolveLimits } from "../../lib/base/limits.ts";
import { test } from "../harness.ts";
import { ROOT } from "../tools/source_file.ts";

const names = Object.keys(DEFAULT_LIMITS) as (keyof Limits)[]; // exactly the interface's names

test("DEFAULT_LIMITS are positive integers, frozen, and pass their own check", () => {
  for (const name of names) {
    assert.ok(Number.isSafeInteger(DEFAULT_LIMITS[name]) && DEFAULT_LIMITS[name] > 0, name);
  }
  assert.ok(Object.isFrozen(DEFAULT_LIMITS));
  assert.deepEqual(resolveLimits(DEFAULT_LIMITS), DEFAULT_LIMITS);
});

test("resolveLimits adds the defaults and freezes the result", () => {
  const limits = resolveLimits({ mailboxCapacity: 10 });
  assert.deepEqual(limits, { ...DEFAULT_LIMITS, mailboxCapacity: 10 });
  assert.ok(Object.isFrozen(limits));
  assert.deepEqual(resolveLimits(), DEFAULT_LIMITS);
  assert.equal(DEFAULT_LIMITS.mailboxCapacity, 256);
});

test("resolveLimits accepts only positive integers, for every limit", () => {
  for (const name of names) {
    for (const value of [0, -1, 1.5, NaN, Infinity, 2 ** 53]) {
      assert.throws(() => resolveLimits({ [name]: value }), (error) => {
        return error instanceof RangeError && error.message.includes(`"${name}" of the limits to `);
      });
    }
  }
  assert.equal(resolveLimits({ mailboxCapacity: 1 }).mailboxCapacity, 1);
});

test("resolveLimits refuses values that are not numbers", () => {
  for (const value of ["5", null, {}, true, 5n]) {
    const overrides = { mailboxCapacity: value } as unknown as Partial<Limits>; // a user's mistake
    assert.throws(() => resolveLimits(overrides), RangeError);
  }
});

test("resolveLimits refuses unknown names, also those of inherited properties", () => {
  for (const name of ["mailboxSize", "toString", "constructor"]) {
    const overrides: object = { [name]: 5 };
    assert.throws(() => resolveLimits(overrides), (error) => {
      return error instanceof TypeError && error.message.includes(`"${name}"`);
    });
  }
});

test("resolveLimits refuses a linkTimeoutMs that is not above linkIdleMs", () => {
  const { linkIdleMs, linkTimeoutMs } = DEFAULT_LIMITS;
  for (const overrides of [{ linkTimeoutMs: linkIdleMs }, { linkIdleMs: linkTimeoutMs }]) {
    assert.throws(() => resolveLimits(overrides), /"linkTimeoutMs": it must be above/);
  }
});

test("resolveLimits treats undefined as absent, and refuses values that are no objects", () => {
  const absent = { mailboxCapacity: undefined } as unknown as Partial<Limits>;
  assert.deepEqual(resolveLimits(absent), DEFAULT_LIMITS);
  for (const overrides of [5, [], null, "many"] as unknown as Partial<Limits>[]) {
    assert.throws(() => resolveLimits(overrides), /^TypeError: Cannot set limits to /);
  }
});

test("the documentation of each limit names its default", () => {
  const text = readFileSync(`${ROOT}lib/base/limits.ts`, "utf8");
  const documented = [...text.matchAll(/@default ([\d_]+)[^;]*?readonly (\w+): number;/g)]
    .map(([, value = "", name = ""]) => [name, Number(value.replaceAll("_", ""))]);
  assert.deepEqual(Object.fromEntries(documented), DEFAULT_LIMITS);
});
