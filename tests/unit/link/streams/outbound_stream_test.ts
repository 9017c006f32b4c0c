/** Which items of an async generator share a write. */

import assert from "node:assert/strict";
import { Outbox } from "../../../../lib/link/frames/outbox.ts";
import { OutboundStream } from "../../../../lib/link/streams/outbound_stream.ts";
import type { StreamLink } from "../../../../lib/link/streams/stream_link.ts";
import { FrameKind, LENGTH_BYTES } from "../../../../lib/wire/frame.ts";
import { systemClock } from "../../../../lib/world/clock.ts";
import { test } from "../../../harness.ts";
import { RecordingConnection } from "../../../vectors/recording_connection.ts";

/**
 * The number of items in each write of the first turn, from a producer that then hangs.
 *
 * @param ready How many of the first items take no time.
 */
async function writesOf(count: number, msPerItem: number, ready = 0): Promise<number[]> {
  const writes: number[] = [];
  const connection = new RecordingConnection();
  connection.write = ({ length }) => writes.push(length / (LENGTH_BYTES + 1)) > 0;
  const outbox = new Outbox(connection, () => {});
  const writer = {
    item() {
      outbox.end(outbox.begin(FrameKind.item));
      return { bytes: 0 };
    },
    expectItem: () => outbox.expectItem(),
    flush: () => outbox.flush(),
    hurry: () => outbox.hurry(),
  };
  let now = 0;
  async function* produce() {
    for (let item = 0; item < count; item++, now += item < ready ? 0 : msPerItem) {
      yield await Promise.resolve(item);
      assert.ok(writes.length > 0, "the producer went on before its first item was written");
    }
    await new Promise(() => {});
  }
  const link = { clock: { now: () => now }, writer } as unknown as StreamLink;
  new OutboundStream(1, link, produce(), { items: Infinity, bytes: 1 }).start();
  await new Promise<void>((resolve) => systemClock.defer(resolve));
  return writes;
}

test("the first item of a stream leaves alone, and those that are ready leave together", async () => {
  assert.deepEqual(await writesOf(1_000, 0), [1, 999]);
});

test("items that take long to compute do not wait for each other", async () => {
  assert.deepEqual(await writesOf(4, 2), [1, 1, 1, 1]);
});

test("items are collected for a millisecond at most", async () => {
  assert.deepEqual(await writesOf(13, 0.25), [1, 4, 4, 4]);
});

test("a burst of items is written every millisecond", async () => {
  const writes = await writesOf(1_000, 1 / 256);
  assert.deepEqual(writes, [1, 256, 256, 256, 231]);
});

test("a burst of items is written whenever it has 8 KiB", async () => {
  assert.deepEqual(await writesOf(4_000, 0), [1, 1_639, 1_639, 721]);
});

test("when a fast producer turns slow, at most three more items wait for it", async () => {
  assert.deepEqual(await writesOf(109, 2, 102), [1, 104, 1, 1, 1, 1]);
});

test("a reply waited behind a burst of items for as long as microtasks ran", async () => {
  const outbox = new Outbox(new RecordingConnection(), () => {});
  for (let item = 0; item < 200; item++) outbox.end(outbox.begin(FrameKind.item));
  outbox.expectItem();
  await Promise.resolve();
  outbox.end(outbox.begin(FrameKind.reply));
  for (let round = 0; round < 10; round++) await Promise.resolve();
  assert.equal(outbox.sentBytes, 201 * (LENGTH_BYTES + 1));
});
