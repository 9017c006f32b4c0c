/** How the buffer of a writer grows. */

import assert from "node:assert/strict";
import { ByteWriter } from "../../../lib/actors/wire/byte_writer.ts";
import { test } from "../../harness.ts";

test("ByteWriter does not double the room for one large value", () => {
  const writer = new ByteWriter();
  writer.byte(7);
  writer.reserve(30_000_000);
  assert.ok(writer.bytes.length > 30_000_000 && writer.bytes.length < 32_000_000);
  assert.deepEqual([...writer.take()], [7]);
});
