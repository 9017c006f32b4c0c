import assert from "node:assert/strict";
import * as fc from "../../tools/properties.ts";
import { admit } from "../../../lib/databases/nats/stream_size_limit.ts";
import { test } from "../../harness.ts";

const STREAM = { maxBytes: 3_200, numWriters: 4 };

test("admit keeps room for markers in a stream that is full of records", () => {
  const usage = { ...STREAM, usedBytes: 3_000 };
  assert.equal(admit(usage, 1, "content").kind, "full");
  assert.equal(admit(usage, 100, "marker").kind, "if-unchanged");
  assert.equal(admit(usage, 101, "marker").kind, "full");
});

test("admit never overfills a stream, however late allowances are used (property)", async () => {
  const size = fc.oneof(fc.integer({ min: 1, max: 25 }), fc.integer({ min: 1, max: 800 }));
  const step = fc.tuple(fc.nat(3), size, fc.constantFrom("content" as const, "marker" as const));
  await fc.assert(fc.property(fc.array(step, { minLength: 60 }), (steps) => {
    const allowances = [0, 0, 0, 0];
    let usedBytes = 0;
    for (const [bucket, size, kind] of steps) {
      usedBytes += allowances[bucket]!;
      const admission = admit({ ...STREAM, usedBytes }, size, kind);
      allowances[bucket] = admission.kind === "allowed" ? size + admission.bytesLeft : 0;
      if (admission.kind === "if-unchanged") usedBytes += size;
      assert.ok(allowances.reduce((sum, bytes) => sum + bytes, usedBytes) <= STREAM.maxBytes);
    }
  }));
});
