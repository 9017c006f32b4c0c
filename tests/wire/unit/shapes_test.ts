/** The cache of shapes is used, and stays small whatever keys it meets. */

import assert from "node:assert/strict";
import { isPulsingError } from "../../../lib/base/errors.ts";
import { decodeValue, encodeValue } from "../../../lib/actors/wire/codec.ts";
import { ShapeCache, SHAPES } from "../../../lib/actors/wire/fast_reader.ts";
import { test } from "../../harness.ts";

const ROWS = Array.from({ length: 300 }, (_, id) => ({ id, status: "paid", created_at: null }));

function knows(shapes: ShapeCache, keys: readonly string[]): boolean {
  let shape = shapes.rootFor(keys.length);
  for (const key of keys) shape = shape?.branchOf(key);
  return shape !== undefined;
}

test("a decoder learns a shape that repeats", () => {
  assert.deepEqual(decodeValue(encodeValue(ROWS)), ROWS);
  assert.ok(knows(SHAPES, ["id", "status", "created_at"]));
});

test("a shape keeps only its eight newest branches", () => {
  const shapes = new ShapeCache();
  const all = Array.from({ length: 100 }, (_, index) => ["type", `key${index}`]);
  for (const keys of all) shapes.learn(keys);
  assert.deepEqual(all.filter((keys) => knows(shapes, keys)), all.slice(-8));
});

test("the cache holds about a thousand keys at most, and goes on learning", () => {
  const shapes = new ShapeCache();
  const digitsOf = (index: number) => [...index.toString(8).padStart(4, "0")];
  const all = Array.from({ length: 4_096 }, (_, index) => digitsOf(index).map((one) => `k${one}`));
  for (const keys of all) {
    shapes.learn(keys);
    assert.ok(knows(shapes, keys));
  }
  assert.ok(all.filter((keys) => knows(shapes, keys)).length <= 1_024);
});

test("long keys, numbers and objects with many keys are not kept", () => {
  const shapes = new ShapeCache();
  const many = Array.from({ length: 65 }, (_, index) => `k${index}`);
  for (const keys of [["k".repeat(32)], ["1000"], many]) {
    shapes.learn(keys);
    assert.ok(!knows(shapes, keys));
  }
});

test("a key is not taken for one whose character codes are its bytes", () => {
  SHAPES.learn(["Ã©"]);
  const value = { é: "some more bytes" };
  const bytes = Uint8Array.of(0x81, 0xa2, 0xc3, 0xa9, ...encodeValue(value.é));
  assert.deepEqual(decodeValue(bytes), value);
});

test('a key "__proto__" is refused, also after the cache was given it', () => {
  SHAPES.learn(["__proto__"]);
  const bytes = Uint8Array.of(0x81, ...encodeValue("__proto__"), ...encodeValue({ admin: true }));
  assert.throws(
    () => decodeValue(bytes),
    (error) => isPulsingError(error, "not-decodable"),
  );
});
