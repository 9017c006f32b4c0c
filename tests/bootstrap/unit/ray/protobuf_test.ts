import assert from "node:assert/strict";
import * as fc from "../../../tools/properties.ts";
import {
  bytesOf,
  decodeFields,
  encodeFields,
  numberOf,
  textOf,
} from "../../../../lib/actors/bootstrap/ray/protobuf.ts";
import { isPulsingError } from "../../../../lib/base/errors.ts";
import { test } from "../../../harness.ts";

test("encodeFields writes the same bytes as Google's library", () => {
  // Written by google.protobuf for InternalKVPutRequest(key=b"k", value=b"v", overwrite=True,
  // namespace=b"ns").
  const bytes = encodeFields({ 1: "k", 2: "v", 3: true, 4: "ns" });
  assert.equal(bytes.toHex(), "0a016b120176180122026e73");
  assert.equal(encodeFields({ 1: "", 2: undefined, 3: false }).length, 0);
});

test("decodeFields reads what encodeFields has written, and absent fields are empty", async () => {
  await fc.assert(
    fc.property(fc.string({ unit: "grapheme", maxLength: 300 }), fc.boolean(), (text, flag) => {
      const fields = decodeFields(encodeFields({ 1: text, 40: flag }));
      assert.deepEqual([textOf(fields, 1), numberOf(fields, 40)], [text, flag ? 1 : 0]);
      assert.equal(bytesOf(fields, 2).length, 0);
    }),
  );
});

test("decodeFields reads or skips fields of every wire type", () => {
  // 1: 300, 2: fixed64, 3: "a", 4: fixed32, 1 again: 5
  const bytes = Uint8Array.fromHex(
    "08ac02" + "11" + "00".repeat(8) + "1a0161" + "2500000000" + "0805",
  );
  const fields = decodeFields(bytes);
  assert.deepEqual([numberOf(fields, 1), textOf(fields, 3)], [5, "a"]);
});

test("decodeFields throws only protocol violations for random bytes", async () => {
  await fc.assert(fc.property(fc.uint8Array({ maxLength: 64 }), (bytes) => {
    try {
      decodeFields(bytes);
    } catch (error) {
      assert.ok(isPulsingError(error, "protocol-violation"), String(error));
    }
  }));
  for (const hex of ["0a", "0aff", "0affffffff7f", "08" + "ff".repeat(12), "0b"]) {
    assert.throws(() => decodeFields(Uint8Array.fromHex(hex)), { kind: "protocol-violation" });
  }
});
