import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import * as fc from "../../tools/properties.ts";
import { compareMd5, md5, md5Hex, remainderOf } from "../../../lib/services/hosting/md5.ts";
import { test } from "../../harness.ts";

test("md5 agrees with node:crypto for texts of all lengths around one block", () => {
  for (let length = 0; length < 200; length++) {
    for (const character of ["a", "é", "日", "😀"]) {
      const text = character.repeat(length);
      assert.equal(md5Hex(text), reference(text));
    }
  }
});

test("md5 agrees with node:crypto for any text (property)", async () => {
  // The unit "binary" of fast-check takes a second to set up.
  const unit = fc.oneof(fc.nat(0x7f), fc.nat(0xd7ff), fc.integer({ min: 0xe000, max: 0x10ffff }))
    .map((point) => String.fromCodePoint(point));
  await fc.assert(fc.property(fc.string({ unit, maxLength: 300 }), (text) => {
    assert.equal(md5Hex(text), reference(text));
  }));
});

test("remainderOf agrees with the remainder of the 128-bit number (property)", async () => {
  const powers = fc.nat(20).map((exponent) => 2 ** exponent);
  const divisors = fc.oneof(powers, fc.integer({ min: 1, max: 2 ** 21 - 1 }));
  await fc.assert(fc.property(fc.string(), divisors, (text, divisor) => {
    const expected = BigInt(`0x${reference(text)}`) % BigInt(divisor);
    assert.equal(remainderOf(md5(text), divisor), Number(expected));
  }));
});

test("compareMd5 orders hashes as 128-bit numbers (property)", async () => {
  await fc.assert(fc.property(fc.string(), fc.string(), (one, other) => {
    const order = reference(one) < reference(other)
      ? -1
      : reference(one) > reference(other)
      ? 1
      : 0;
    assert.equal(Math.sign(compareMd5(md5(one), md5(other))), order);
  }));
});

function reference(text: string): string {
  return createHash("md5").update(text).digest("hex");
}
