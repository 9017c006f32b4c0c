/** The tables of a link change no value, and give a peer no way around the limits. */

import assert from "node:assert/strict";
import process from "node:process";
import { ByteWriter } from "../../../lib/actors/wire/byte_writer.ts";
import { DECLARED_CLASSES } from "../../../lib/actors/wire/class_rules.ts";
import { Decoder, decodeValue, Encoder, encodeValue } from "../../../lib/actors/wire/codec.ts";
import { TableReader, TableWriter } from "../../../lib/actors/wire/tables.ts";
import { DEFAULT_LIMITS, type Limits, resolveLimits } from "../../../lib/base/limits.ts";
import { test } from "../../harness.ts";
import * as fc from "../../tools/properties.ts";

const HOOKS = { classes: DECLARED_CLASSES, hasValueForms: true };
const encoder = new Encoder(DEFAULT_LIMITS, HOOKS, new TableWriter());
const MALFORMED = { kind: "not-decodable" };

/** The bytes of a value, in a list that is long enough for the tables. */
function encode(value: unknown): Uint8Array {
  const writer = new ByteWriter();
  encoder.encode(padded(value), writer);
  return writer.take();
}

function padded(value: unknown): unknown[] {
  return [value, ...Array(16).fill(0)];
}

function decode(bytes: ArrayLike<number>, limits: Limits = DEFAULT_LIMITS): unknown {
  const decoder = new Decoder(limits, HOOKS, new TableReader(limits.maxMessageBytes));
  return decoder.decode(Uint8Array.from(bytes), 0, bytes.length);
}

/** Equal plain bytes also show the same order of keys, and the same shared objects. */
function assertKept(value: unknown): void {
  const plain = (one: unknown) => encodeValue(one, DEFAULT_LIMITS, HOOKS).toHex();
  assert.equal(plain(decode(encode(value))), plain(padded(value)));
}

function occurrences(text: string, value: unknown): number {
  return new TextDecoder().decode(encode(value)).split(text).length - 1;
}

function list<T>(length: number, make: (index: number) => T): T[] {
  return Array.from({ length }, (_, index) => make(index));
}

test("any value arrives as it does without the tables", async () => {
  const unit = fc.constantFrom("a", "é", "订", "😀", "\ud83d", "\ude00", "\ufeff", "x".repeat(61));
  const key = fc.constantFrom("a", "b", "", "0", "7", "constructor", "\ud83d", "k".repeat(65));
  const values = [fc.string({ unit }), fc.double(), fc.integer(), fc.constantFrom(null, undefined)];
  const kinds = { withDate: true, withMap: true, withSet: true, withTypedArray: true };
  const anything = fc.anything({
    key,
    values,
    withBigInt: true,
    withNullPrototype: true,
    ...kinds,
  });
  await fc.assert(fc.property(fc.array(anything), (all) => assertKept([all, all.toReversed()])));
});

test("keys are sent once, whatever else the value has", () => {
  const rows = list(20, (id) => ({ quantity: id }));
  const cycle: unknown[] = [];
  cycle.push(cycle);
  const others = [new Uint8Array(3), new Proxy({}, {}), rows[0], cycle, new URL("data:,a")];
  for (const other of others) {
    assert.equal(occurrences("quantity", [other, rows, other]), 1);
    assertKept([other, rows, other]);
  }
});

test("objects that the table has no room for arrive too", () => {
  assertKept(list(600, (index) => ({ [`key${index % 300}`]: "text" })));
  assertKept(list(2, () => Object.fromEntries(list(65, (index) => [`key${index}`, "text"]))));
});

test("strings of every length arrive, also if they meet as halves of a pair", () => {
  assertKept(list(600, (length) => "\ude00".padEnd(length, "é").slice(0, length) + "\ud83d"));
});

test("a list that begins with fractions arrives, whatever follows them", () => {
  const fractions = list(70_000, (index) => index + 0.5);
  for (const rest of [1, -0, NaN, "a", { a: 0.5 }]) {
    assertKept([...fractions.slice(-20), rest, 0.5]);
  }
  assertKept(fractions);
});

test("a getter runs once, and may delete or add a field", () => {
  let runs = 0;
  const changing = () => ({
    get a() {
      runs++;
      Reflect.deleteProperty(this, "b");
      Reflect.set(this, "d", 4);
      return 1;
    },
    b: 2,
    c: 3,
  });
  const arrived = { a: 1, b: undefined, c: 3 };
  assert.deepEqual(decode(encode([changing(), changing()])), padded([arrived, arrived]));
  assert.equal(runs, 2);
});

test("an inherited key is not sent, even if another object has it as its own", () => {
  Reflect.set(Object.prototype, "role", "admin");
  try {
    assertKept([{ id: 1, role: "user" }, { id: 2 }, { id: 3 }]);
  } finally {
    Reflect.deleteProperty(Object.prototype, "role");
  }
});

test("a refusal names its place, and leaves nothing in the tables", () => {
  const rows = [{ id: "a", run: 1 }, { id: "b", run: () => {} }];
  assert.throws(() => encode(rows), { kind: "not-encodable", message: /value\[0\]\[1\]\.run/ });
  assert.throws(() => encode(JSON.parse('{"__proto__":1}')), { kind: "not-encodable" });
  assertKept([{ id: "c", run: 1 }]);
});

test("a decoder without tables refuses them", () => {
  assert.throws(() => decodeValue(encode({ a: 1 })), MALFORMED);
});

const NEW_LIST = [0xc1, 0xff];
const DAMAGED: Readonly<Record<string, readonly number[]>> = {
  "a list of keys that was not sent": [0xc1, 0x80],
  'the key "__proto__"': [...NEW_LIST, 1, ...encodeValue("__proto__"), 0x80],
  "a key that is no string": [...NEW_LIST, 1, 0x90, 0],
  "a long key in a list": [...NEW_LIST, 1, ...encodeValue("k".repeat(65)), 0],
  "a long list of keys": [...NEW_LIST, 65, ...list(65, () => 0xa0), ...list(65, () => 0)],
  "too many lists of keys": [0xdc, 0, 128, ...list(128, () => [...NEW_LIST, 0]).flat()],
  "a string without blocks": [0xc1, 1],
  "blocks that begin before their string": [0xc1, 1, 0xa1, 0x61, 0, 0, 0, 3],
  "a string that is longer than its block": [0xc1, 2, 0xa1, 0x61, 0, 0, 0, 2],
  "a long block": [0xc1, 1, ...encodeValue("x".repeat(513)), 0, 0, 2, 4],
};

for (const [what, bytes] of Object.entries(DAMAGED)) {
  test(`a decoder refuses ${what}`, () => assert.throws(() => decode(bytes), MALFORMED));
}

test("a key that is a large number makes no room for the numbers below it", () => {
  const rows = list(20_000, () => JSON.parse('{"1000":1,"2000":2,"a":3}'));
  const tabled = encode(rows);
  const plain = encodeValue(rows);
  for (const read of [() => decode(tabled), () => decodeValue(plain)]) {
    const before = process.memoryUsage().heapUsed;
    const kept = read();
    assert.ok(process.memoryUsage().heapUsed - before < 100_000_000 && kept); // 24 KB each: 480 MB
  }
  const edges = { 7: 1, 1000: 2, [2 ** 32 - 2]: 3, [2 ** 32]: 4, "1e3": 5 };
  assertKept([edges, { ...edges }, { 1000: 1 }]);
  assert.deepEqual(decodeValue(encodeValue(edges)), edges);
});

test("objects whose keys were left out count towards all limits", () => {
  const rows = encode(list(2_000, () => ({ ["k".repeat(64)]: [] })));
  assert.ok(rows.length < 7_000);
  decode(rows, resolveLimits({ maxMessageBytes: 140_000 }));
  for (
    const limits of [{ maxMessageBytes: 130_000 }, { maxMessageObjects: 3_000 }, { maxDepth: 3 }]
  ) {
    assert.throws(() => decode(rows, resolveLimits(limits)), MALFORMED);
  }
});
