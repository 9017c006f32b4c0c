import assert from "node:assert/strict";
import { fromHex, toHex } from "../../../lib/base/platform/hex.ts";
import { test } from "../../harness.ts";

function check(): void {
  assert.equal(toHex(Uint8Array.of(9, 0, 171, 255, 9).subarray(1, 4)), "00abff");
  assert.deepEqual(fromHex("00aBff"), Uint8Array.of(0, 171, 255));
  assert.equal(toHex(fromHex("")), "");
  for (const text of ["0", "0g", "00 ", "00\n"]) assert.throws(() => fromHex(text), SyntaxError);
}

function without(owner: object, name: string): Disposable {
  const method = Object.getOwnPropertyDescriptor(owner, name)!;
  Reflect.deleteProperty(owner, name);
  return { [Symbol.dispose]: () => void Object.defineProperty(owner, name, method) };
}

test("hex digits are the same with and without the standard methods", () => {
  check();
  using _to = without(Uint8Array.prototype, "toHex");
  using _from = without(Uint8Array, "fromHex");
  check();
});
