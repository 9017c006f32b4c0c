/** Which shapes and strides fit into how many bytes; checked with tables and element by element. */

import assert from "node:assert/strict";
import * as fc from "../../tools/properties.ts";
import {
  type BufferLayout,
  checkLayout,
  type DType,
} from "../../../lib/actors/wire/tensor_layout.ts";
import { test } from "../../harness.ts";

const ITEM_BYTES: Readonly<Record<DType, number>> = {
  bool: 1,
  int8: 1,
  uint8: 1,
  int16: 2,
  uint16: 2,
  int32: 4,
  uint32: 4,
  int64: 8,
  uint64: 8,
  float8_e4m3fn: 1,
  float8_e5m2: 1,
  float16: 2,
  bfloat16: 2,
  float32: 4,
  float64: 8,
  complex64: 8,
  complex128: 16,
};

for (const [dtype, size] of Object.entries(ITEM_BYTES) as [DType, number][]) {
  test(`checkLayout takes ${size} bytes for each ${dtype}`, () => {
    checkLayout({ dtype, shape: [3, 2] }, 6 * size);
    checkLayout({ dtype, shape: [] }, size);
    checkLayout({ dtype }, 5 * size);
    assert.throws(() => checkLayout({ dtype, shape: [3, 2] }, 6 * size + 1), RangeError);
    if (size > 1) assert.throws(() => checkLayout({ dtype }, size + 1), RangeError);
  });
}

const GOOD: readonly (readonly [BufferLayout, number])[] = [
  [{}, 7],
  [{ dtype: "float32", shape: [1024], strides: [4] }, 4096],
  [{ dtype: "float32", shape: [2, 3], strides: [12, 4] }, 24],
  [{ dtype: "float32", shape: [2, 3], strides: [4, 8] }, 24], // transposed
  [{ dtype: "uint8", shape: [1_000], strides: [0] }, 1], // one element, broadcast
  [{ dtype: "uint8", shape: [0, 5], strides: [1_000, -9] }, 0],
  [{ dtype: "uint8", shape: [1], strides: [-50] }, 1],
  [{ dtype: "uint8", shape: [0, 2 ** 52] }, 0],
];

for (const [layout, bytes] of GOOD) {
  test(`checkLayout takes ${JSON.stringify(layout)} of ${bytes} bytes`, () => {
    checkLayout(layout, bytes);
  });
}

const BAD: readonly (readonly [BufferLayout, number, "TypeError" | "RangeError", RegExp])[] = [
  [{ shape: [1] }, 1, "TypeError", /need a dtype/],
  [{ strides: [1] }, 1, "TypeError", /need a dtype/],
  [{ dtype: "int8", strides: [1] }, 1, "TypeError", /strides need a shape/],
  [{ dtype: "float31" as DType }, 4, "TypeError", /dtype "float31" is not one of bool, int8/],
  [{ dtype: "toString" as DType }, 4, "TypeError", /is not one of/],
  [{ dtype: "int8", shape: [1.5] }, 1, "TypeError", /shape "1.5" is not a list/],
  [{ dtype: "int8", shape: [-1] }, 1, "TypeError", /integers from 0 on/],
  [{ dtype: "int8", shape: 3 as never }, 3, "TypeError", /shape "3" is not a list/],
  [{ dtype: "int8", shape: new Array(65).fill(1) }, 1, "TypeError", /up to 64/],
  [{ dtype: "int8", shape: [1], strides: [NaN] }, 1, "TypeError", /strides "NaN"/],
  [{ dtype: "int8", shape: [1], strides: [1, 1] }, 1, "TypeError", /2 strides for 1 dimensions/],
  [
    { dtype: "float32", shape: [2, 2] },
    12,
    "RangeError",
    /they have 12 bytes, expected 16 for shape \[2, 2\] of "float32"/,
  ],
  [{ dtype: "int8", shape: [2 ** 52, 2 ** 52] }, 4, "RangeError", /they have 4 bytes/],
  [
    { dtype: "int16", shape: [3], strides: [4] },
    9,
    "RangeError",
    /expected bytes 0 to 10 for shape \[3\] with strides \[4\]/,
  ],
  [{ dtype: "int16", shape: [3], strides: [-2] }, 6, "RangeError", /bytes -4 to 2/],
  [
    { dtype: "int8", shape: [2 ** 53 - 1], strides: [2 ** 53 - 1] },
    100,
    "RangeError",
    /they have 100/,
  ],
];

for (const [layout, bytes, name, message] of BAD) {
  test(`checkLayout refuses ${JSON.stringify(layout)} of ${bytes} bytes`, () => {
    assert.throws(() => checkLayout(layout, bytes), { name, message });
  });
}

/** Whether every element is within the bytes, found by checking each one. */
function fits({ dtype, shape = [], strides = [] }: BufferLayout, bytes: number): boolean {
  let starts = [0];
  for (const [dimension, length] of shape.entries()) {
    const steps = Array.from({ length }, (_, index) => index * strides[dimension]!);
    starts = starts.flatMap((start) => steps.map((step) => start + step));
  }
  return starts.every((start) => start >= 0 && start + ITEM_BYTES[dtype!] <= bytes);
}

test("checkLayout takes strided elements exactly when each is within the bytes (property)", async () => {
  const dtype = fc.constantFrom(...Object.keys(ITEM_BYTES) as DType[]);
  const dimensions = fc.array(fc.tuple(fc.nat(4), fc.integer({ min: -12, max: 24 })), {
    maxLength: 4,
  });
  await fc.assert(
    fc.property(dtype, dimensions, fc.nat(120), (dtype, dimensions, bytes) => {
      const shape = dimensions.map(([length]) => length);
      const layout = { dtype, shape, strides: dimensions.map(([, stride]) => stride) };
      const check = () => checkLayout(layout, bytes);
      if (fits(layout, bytes)) check();
      else assert.throws(check, RangeError);
    }),
    { numRuns: 2_000 },
  );
});

test("checkLayout takes contiguous elements exactly when they fill the bytes (property)", async () => {
  const dtype = fc.constantFrom(...Object.keys(ITEM_BYTES) as DType[]);
  await fc.assert(
    fc.property(
      dtype,
      fc.array(fc.nat(5), { maxLength: 4 }),
      fc.nat(400),
      (dtype, shape, bytes) => {
        const exact = shape.reduce((product, length) => product * length, ITEM_BYTES[dtype]);
        checkLayout({ dtype, shape }, exact);
        const check = () => checkLayout({ dtype, shape }, bytes);
        if (bytes === exact) check();
        else assert.throws(check, RangeError);
      },
    ),
    { numRuns: 1_000 },
  );
});
