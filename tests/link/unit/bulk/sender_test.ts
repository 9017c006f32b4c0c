/** When large messages are sent, and when that is reported. */

import assert from "node:assert/strict";
import { Goodbye } from "../../../../lib/actors/link/goodbye.ts";
import { resolveLimits } from "../../../../lib/base/limits.ts";
import { BulkSender } from "../../../../lib/actors/link/bulk/sender.ts";
import { Outbox } from "../../../../lib/actors/link/frames/outbox.ts";
import { SlabPool } from "../../../../lib/actors/link/frames/slab_pool.ts";
import { ManualClock } from "../../../../lib/testing/mod.ts";
import { FrameKind } from "../../../../lib/actors/wire/frame.ts";
import { test } from "../../../harness.ts";
import { RecordingConnection } from "../../../compatibility/vectors/recording_connection.ts";

const BYTES = 200_000;

function sender(): BulkSender {
  const limits = resolveLimits({ chunkBytes: 10_000 });
  return new BulkSender({
    outbox: new Outbox(new RecordingConnection(), () => {}),
    slabs: new SlabPool(limits),
    limits,
    counters: { bytesInline: 0, bytesCopied: 0, bytesChunked: 0, bytesHanded: 0 },
    clock: new ManualClock(),
  });
}

/** Sends a message of which a part must wait until the peer has taken another one. */
function send(bulk: BulkSender): void {
  bulk.send(bulk.take(FrameKind.item, Uint8Array.of(1), [new Uint8Array(BYTES)]));
}

// Each later large message brought another callback, and so another goodbye.
test("BulkSender: whenIdle calls back once, not after each later message", () => {
  const bulk = sender();
  let calls = 0;
  send(bulk);
  assert.ok(bulk.queuedBytes > 0);
  bulk.whenIdle(() => calls++);
  for (let round = 0; round < 3; round++) {
    while (bulk.queuedBytes > 0) bulk.taken(10_000);
    assert.equal(calls, 1);
    send(bulk);
  }
});

test("a link that closes while its goodbye waits behind a large message still sends it", () => {
  const bulk = sender();
  const done: string[] = [];
  const goodbye = new Goodbye({
    clock: new ManualClock(),
    sendGoodbye: () => void done.push("goodbye"),
    whenIdle: (callback) => bulk.whenIdle(callback),
    end: () => void done.push("end"),
  });
  send(bulk);
  goodbye.received();
  goodbye.begin();
  assert.deepEqual(done, []);
  while (bulk.queuedBytes > 0) bulk.taken(10_000);
  assert.deepEqual(done, ["goodbye", "end"]);
});
