/** How large messages are cut and copied, and how the memory of the copies is reused. */

import assert from "node:assert/strict";
import { resolveLimits } from "../../../../lib/base/limits.ts";
import { HEAD_ROOM, type Piece, SlabPool } from "../../../../lib/actors/link/frames/slab_pool.ts";
import { test } from "../../../harness.ts";

const CHUNK_BYTES = 1_000;

function patterned(length: number): Uint8Array {
  return Uint8Array.from({ length }, (_, index) => index % 251);
}

function cut(pool: SlabPool, source: Uint8Array): Piece[] {
  const pieces: Piece[] = [];
  pool.cut(source, "borrowed", pieces);
  return pieces;
}

function copy(pool: SlabPool, length: number): Piece[] {
  const pieces = cut(pool, patterned(length));
  pool.copyBorrowed(pieces, 0);
  return pieces;
}

/** All chunks of the pieces. */
function loaded(pool: SlabPool, pieces: readonly Piece[], isShared: boolean): Uint8Array[] {
  const chunks: Uint8Array[] = [];
  for (const piece of pieces) {
    for (let from = 0; from < piece.bytes.length; from += chunks.at(-1)?.length ?? 0) {
      chunks.push(pool.chunkOf(piece, from, isShared));
    }
  }
  return chunks;
}

test("SlabPool cuts a copy into chunks and keeps every byte", () => {
  const pool = new SlabPool(resolveLimits({ chunkBytes: CHUNK_BYTES }));
  for (const length of [0, 1, 999, 1_000, 1_001, 2_500]) {
    const pieces = copy(pool, length);
    assert.equal(pieces.length, Math.ceil(length / CHUNK_BYTES));
    const bytes = loaded(pool, pieces, false).flatMap((chunk) => [...chunk]);
    assert.deepEqual(bytes, [...patterned(length)]);
  }
});

test("SlabPool copies a piece only when it is sent or kept, with room in front", () => {
  const pool = new SlabPool(resolveLimits({ chunkBytes: CHUNK_BYTES }));
  const source = patterned(2_500);
  const pieces = cut(pool, source);
  const [first] = loaded(pool, pieces.slice(0, 1), false);
  pool.copyBorrowed(pieces, 1);
  assert.deepEqual(pieces.map(({ kind }) => kind), ["borrowed", "copy", "copy"]);
  source.fill(0);
  const chunks = [first!, ...loaded(pool, pieces.slice(1), false)];
  assert.deepEqual(chunks.flatMap((bytes) => [...bytes]), [...patterned(2_500)]);
  for (const { buffer, byteOffset } of chunks) {
    assert.ok(buffer !== source.buffer && byteOffset === HEAD_ROOM);
  }
});

test("SlabPool makes long chunks, the first one shorter, and short ones while small messages share the link", () => {
  const pool = new SlabPool(resolveLimits({ chunkBytes: 1_048_576 }));
  const lengths = (chunks: readonly Uint8Array[]) => chunks.map(({ length }) => length);
  for (const pieces of [cut(pool, patterned(700_000)), copy(pool, 700_000)]) {
    assert.deepEqual(lengths(loaded(pool, pieces, false)), [262_144, 437_856]);
    const shared = loaded(pool, pieces, true);
    assert.deepEqual(lengths(shared), [...Array(10).fill(65_536), 44_640]);
    assert.deepEqual(shared.flatMap((bytes) => [...bytes]), [...patterned(700_000)]);
  }
});

test("SlabPool reuses slabs, keeps at most maxSpareBytes and no small copies", () => {
  const pool = new SlabPool(resolveLimits({ chunkBytes: CHUNK_BYTES, maxSpareBytes: 3_100 }));
  const chunks = [1_000, 1_000, 1_000].map((length) => copy(pool, length)[0]!.bytes);
  const slabs = chunks.map(({ buffer }) => buffer);
  for (const bytes of chunks) pool.giveBack(bytes);
  const again = [1_000, 700, 1_000].map((length) => copy(pool, length)[0]!.bytes.buffer);
  assert.deepEqual(again.map((slab) => slabs.indexOf(slab)), [1, 0, -1]);
  const small = copy(pool, 400)[0]!.bytes;
  assert.equal(small.buffer.byteLength, HEAD_ROOM + 400);
  pool.giveBack(small);
  assert.notEqual(copy(pool, 1_000)[0]!.bytes.buffer, small.buffer);
});

test("SlabPool: a slab longer than maxSpareBytes does not displace others", () => {
  const pool = new SlabPool(resolveLimits({ chunkBytes: 1_048_576, maxSpareBytes: 200_000 }));
  const short = copy(pool, 60_000)[0]!.bytes;
  const long = copy(pool, 700_000)[1]!.bytes;
  pool.giveBack(short);
  pool.giveBack(long);
  assert.equal(copy(pool, 60_000)[0]!.bytes.buffer, short.buffer);
});

test("SlabPool: a burst of middle lengths does not keep long slabs from being used again", () => {
  const pool = new SlabPool(resolveLimits({ chunkBytes: 1_048_576, maxSpareBytes: 1_048_576 }));
  const burst = Array.from({ length: 10 }, () => copy(pool, 100_000)[0]!.bytes);
  for (const bytes of burst) pool.giveBack(bytes);
  const long = copy(pool, 700_000)[1]!.bytes; // the first piece is shorter
  pool.giveBack(long);
  assert.equal(copy(pool, 700_000)[1]!.bytes.buffer, long.buffer);
});

test("SlabPool.dropUnused frees what was not needed since the last call, and nothing else", () => {
  const pool = new SlabPool(resolveLimits({ chunkBytes: CHUNK_BYTES }));
  const slabs = Array.from({ length: 5 }, () => copy(pool, 1_000)[0]!.bytes);
  const countSpare = () => {
    const taken = slabs.map(() => copy(pool, 1_000)[0]!.bytes);
    for (const bytes of taken) pool.giveBack(bytes);
    return taken.filter(({ buffer }) => slabs.some((slab) => slab.buffer === buffer)).length;
  };
  for (const bytes of slabs) pool.giveBack(bytes);
  pool.dropUnused(); // all were in use since it was made
  const [first, second] = [copy(pool, 1_000)[0]!.bytes, copy(pool, 1_000)[0]!.bytes];
  pool.giveBack(first);
  pool.giveBack(second);
  pool.dropUnused();
  assert.equal(countSpare(), 2);
});

test("SlabPool.clear frees everything", () => {
  const pool = new SlabPool(resolveLimits({ chunkBytes: CHUNK_BYTES }));
  const { buffer } = copy(pool, 1_000)[0]!.bytes;
  pool.giveBack(new Uint8Array(buffer));
  pool.clear();
  assert.notEqual(copy(pool, 1_000)[0]!.bytes.buffer, buffer);
});
