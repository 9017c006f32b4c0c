import assert from "node:assert/strict";
import * as o from "../../lib/base/options.ts";
import { test } from "../harness.ts";

interface Options {
  readonly count?: number;
  readonly mode?: "a" | "b";
  readonly run?: (text: string) => number;
}

const TABLE = {
  count: o.withDefault(o.integer(1, 9), 5),
  mode: o.oneOf("a", "b"),
  run: o.callback,
} satisfies o.OptionTable<Options>;

const read = (given?: Options) => o.readOptions("the thing", given, TABLE);

test("readOptions adds the defaults, leaves absent options out, and keeps the types", () => {
  for (const given of [undefined, {}, { count: undefined, mode: undefined }]) {
    assert.deepEqual(read(given), { count: 5 });
  }
  const { count, mode, run } = read({ count: 2, mode: "b", run: (text) => text.length });
  const values: [number, "a" | "b" | undefined, number | undefined] = [count, mode, run?.("abc")];
  assert.deepEqual(values, [2, "b", 3]);
});

test("readOptions reads and checks inherited options and getters", () => {
  assert.equal(read(Object.create({ count: 3 })).count, 3);
  const hidden = (value: number) => Object.defineProperty({}, "count", { get: () => value });
  assert.equal(read(hidden(4)).count, 4);
  assert.throws(() => read(hidden(0)), RangeError);
});

test("an unknown option is refused, even one without a value or with a name of Object", () => {
  for (const name of ["cuont", "constructor", "toString", "__proto__"]) {
    assert.throws(() => o.checkOptions("the thing", { [name]: undefined }, TABLE), {
      name: "TypeError",
      message: `Cannot set option "${name}" of the thing: expected one of count, mode, run`,
    });
  }
  assert.throws(() => read(null as never), /^TypeError: Cannot set options of the thing: /);
});

test("each check accepts its values, and refuses others with its error class", () => {
  const rows: [o.Check, good: unknown[], bad: unknown[], error: ErrorConstructor][] = [
    [o.boolean, [true, false], [0, "true"], TypeError],
    [o.text, ["", "a"], [1, ["a"]], TypeError],
    [o.nonEmptyText, ["a"], ["", 1], TypeError],
    [o.callback, [() => {}], [{}, "f"], TypeError],
    [o.object, [{}, [], () => {}], ["a", 1], TypeError],
    [o.list, [[]], ["a", new Set()], TypeError],
    [o.abortSignal, [AbortSignal.abort()], [new AbortController()], TypeError],
    [o.oneOf("a", "b"), ["a", "b"], ["c", ["a"]], TypeError],
    [o.duration, [0, 0.5, Infinity], [-1, NaN, "1", 1n], RangeError],
    [o.positive, [0.5, Infinity], [0, NaN, "1"], RangeError],
    [o.number(0, 1), [0, 0.5, 1], [-0.1, 1.1, NaN], RangeError],
    [o.integer(1), [1, 2 ** 53 - 1], [0, 1.5, 2 ** 53, Infinity, "1"], RangeError],
    [o.typed(o.integer(1)), [1], ["1", 1n], TypeError],
  ];
  for (const [check, good, bad, error] of rows) {
    for (const x of good) assert.equal(o.readOptions("", { x }, { x: check }).x, x);
    for (const x of [...bad, null, Symbol("x")]) {
      assert.throws(() => o.checkOptions("", { x }, { x: check }), error, check.expected);
    }
  }
  assert.throws(() => o.checkOption("", "x", 0, o.typed(o.integer(1))), RangeError);
});

test("an error names the option, its owner, the value and what is expected", () => {
  const rows: [unknown, string][] = [
    ["7", '"7"'],
    [0, "0"],
    [7n, "7n"],
    [null, "null"],
    [Object.create(null), "an object"],
    [["secret"], "a list"],
    [() => "secret", "a function"],
    ["x".repeat(201), `"${"x".repeat(200)}…"`],
  ];
  for (const [count, shown] of rows) {
    assert.throws(() => read({ count } as Options), {
      message:
        `Cannot set option "count" of the thing to ${shown}: expected an integer from 1 to 9`,
    });
  }
  assert.throws(() => o.checkOption("", "mode", "d", o.oneOf("a", "b", "c")), {
    message: 'Cannot set option "mode" to "d": expected "a", "b" or "c"',
  });
});

test("a secret stays out of the error, a required option must be there, and null may be absent", () => {
  const message = 'Cannot set option "x": expected a text';
  assert.throws(() => o.readOptions("", { x: 1234 }, { x: o.secret(o.text) }), { message });
  assert.throws(() => o.readOptions("", {}, { x: o.required(o.text) }), { message });
  const table = { x: o.orNull(o.withDefault(o.text, "a")), y: o.orNull(o.text) };
  assert.deepEqual(o.readOptions("", { x: null, y: null }, table), { x: "a" });
});
