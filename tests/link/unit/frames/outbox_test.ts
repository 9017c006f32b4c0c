/** Which calls share a write. */

import assert from "node:assert/strict";
import { Outbox } from "../../../../lib/actors/link/frames/outbox.ts";
import { FrameKind, LENGTH_BYTES } from "../../../../lib/actors/wire/frame.ts";
import type { Connection } from "../../../../lib/base/contracts/transport.ts";
import { systemClock } from "../../../../lib/base/platform/clock.ts";
import { test } from "../../../harness.ts";
import { RecordingConnection } from "../../../compatibility/vectors/recording_connection.ts";

test("the first 128 calls of each burst are written ahead, and smaller bursts are not split", async () => {
  const writes: number[] = [];
  const connection = new RecordingConnection();
  connection.write = ({ length }) => writes.push(length / (LENGTH_BYTES + 1)) > 0;
  const outbox = new Outbox(connection, () => {});
  for (const calls of [100, 100, 1_000, 128, 129]) {
    for (let call = 0; call < calls; call++) {
      outbox.end(outbox.begin(FrameKind.ask));
      outbox.countCall();
    }
    await new Promise<void>((resolve) => systemClock.defer(resolve));
  }
  assert.deepEqual(writes, [100, 100, 128, 872, 128, 128, 1]);
});

function writeFrame(outbox: Outbox, fill: number, length: number): void {
  const mark = outbox.begin(FrameKind.ask);
  outbox.writer.append(new Uint8Array(length - LENGTH_BYTES - 1).fill(fill));
  outbox.end(mark);
}

test("frames are written at 16 KiB, except in a turn in which one may be cancelled", async () => {
  const writes: number[] = [];
  const connection = new RecordingConnection();
  connection.write = ({ length }) => writes.push(length) > 0;
  const outbox = new Outbox(connection, () => {});
  for (const isHeld of [false, true, false]) {
    if (isHeld) outbox.hold();
    for (let frame = 0; frame < 5; frame++) writeFrame(outbox, 0, 10_000);
    await new Promise<void>((resolve) => systemClock.defer(resolve));
  }
  assert.deepEqual(writes, [20_000, 20_000, 10_000, 50_000, 20_000, 20_000, 10_000]);
});

test("the memory of a write is used again only when the connection has taken it", () => {
  const writes: { bytes: Uint8Array; onTaken: (() => void) | undefined }[] = [];
  const connection: Connection = new RecordingConnection();
  connection.write = (bytes, onTaken) => writes.push({ bytes, onTaken }) > 0;
  const outbox = new Outbox(connection, () => {});
  outbox.writer.reserve(200_000);
  writeFrame(outbox, 1, 20_000);
  writeFrame(outbox, 2, 20_000);
  writes[0]!.onTaken!();
  writeFrame(outbox, 3, 20_000);
  writes[2]!.onTaken!();
  writeFrame(outbox, 4, 20_000);
  assert.deepEqual(writes.map(({ bytes }) => bytes.at(-1)), [1, 2, 4, 4]);
});
