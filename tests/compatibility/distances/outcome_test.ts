/** The text of an outcome tells apart what must not be taken for the same. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";
import { shown } from "./outcome.ts";

const shared = {};

/** Pairs that `deepEqual` or a careless eye would take for one. */
const PAIRS: readonly (readonly [unknown, unknown])[] = [
  [0, -0],
  [1, 1n],
  [1, "1"],
  [undefined, null],
  [{ a: undefined }, {}],
  [[undefined], [,]], // deno-lint-ignore no-sparse-arrays
  [[shared, shared], [{}, {}]],
  [new Map([[1, 2]]), [[1, 2]]],
  [new Set([1]), [1]],
  [new Date(1), 1],
  [new Date(NaN), new Date(0)],
  [/a/g, /a/],
  [new Uint8Array(2), new Int8Array(2)],
  [new Uint8Array(2), new Uint8Array(3)],
  [new Uint8Array(1_000), new Uint8Array(1_000).fill(1, 999)],
  ["x".repeat(1_000), `${"x".repeat(999)}y`],
  [Array(100).fill(1), Array(100).fill(2)],
  [new Error("a"), new Error("b")],
  [new TypeError("a"), new RangeError("a")],
  [new Error("a"), new Error("a", { cause: 1 })],
  [new Error("a"), new pul.PulsingError("a")],
  [new pul.PulsingBusinessError(1, "a"), new pul.PulsingBusinessError("1", "a")],
  [new pul.PulsingBusinessError(1, "a"), new pul.PulsingBusinessError(1, "a", 2)],
  [new pul.PulsingActorError("a"), new pul.PulsingRuntimeError("a", { kind: "actor-error" })],
  [new (class A {})(), {}],
];

test("shown tells apart what is not the same", () => {
  for (const [one, other] of PAIRS) assert.notEqual(shown(one), shown(other));
});

test("shown is the same for what differs by ids and addresses only", () => {
  const text = (digit: string) =>
    shown(new Error(`node ${digit.repeat(32)} at 127.0.0.1:8${digit}`));
  assert.equal(text("1"), text("2"));
  assert.equal(text("1"), 'Error("node <id> at <address>")');
});

test("shown does not run for ever", () => {
  const cycle: unknown[] = [];
  cycle.push(cycle, new Error("a"));
  const error = new Error("b");
  error.cause = error;
  assert.equal(shown(cycle), '[^1, Error("a")]');
  assert.equal(shown(error), 'Error("b", cause: ^0)');
});
