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

/** Lets a writer grow for a value of 3 MB that is then removed, and returns that slab. */
function grow(writer: ByteWriter): Uint8Array {
  const mark = writer.pending;
  writer.append(new Uint8Array(3_000_000).fill(9));
  writer.rewind(mark);
  return writer.bytes;
}

test("ByteWriter uses a trimmed slab again, and no other writer does", () => {
  const writer = new ByteWriter();
  const slab = grow(writer);
  writer.trim();
  assert.ok(grow(new ByteWriter()) !== slab);
  writer.byte(7);
  assert.ok(grow(writer) === slab);
  assert.deepEqual([...writer.take()], [7]);
});

test("a thread keeps one trimmed slab, however many writers it has", () => {
  const writers = [new ByteWriter(), new ByteWriter()];
  const slabs = writers.map(grow);
  for (const writer of writers) writer.trim();
  assert.deepEqual(writers.map((writer, index) => grow(writer) === slabs[index]), [false, true]);
});

test("ByteWriter does not use a slab again of which bytes were taken", () => {
  const writer = new ByteWriter();
  writer.byte(7);
  grow(writer);
  const taken = writer.take();
  writer.trim();
  grow(writer);
  assert.deepEqual([...taken], [7]);
});

test("ByteWriter keeps what was written after bytes that are given back", () => {
  const writer = new ByteWriter();
  writer.byte(1);
  const taken = writer.take();
  writer.byte(2);
  writer.giveBack(taken);
  writer.byte(3);
  assert.deepEqual([...writer.take()], [2, 3]);
});

test("ByteWriter goes from a small first slab straight to one of the usual length", () => {
  const writer = new ByteWriter(4);
  writer.append(Uint8Array.of(1, 2, 3));
  assert.equal(writer.bytes.length, 4);
  writer.append(Uint8Array.of(4, 5));
  assert.equal(writer.bytes.length, new ByteWriter().bytes.length);
  assert.deepEqual([...writer.take()], [1, 2, 3, 4, 5]);
});
