/** A large message that has left is not kept by the call that waits for its answer. */

import { systemClock } from "../../../lib/base/platform/clock.ts";
import { resolveLimits } from "../../../lib/base/limits.ts";
import { BulkSender, type BulkTransfer } from "../../../lib/actors/link/bulk/sender.ts";
import { Outbox } from "../../../lib/actors/link/frames/outbox.ts";
import { SlabPool } from "../../../lib/actors/link/frames/slab_pool.ts";
import { FrameKind } from "../../../lib/actors/wire/frame.ts";
import { collect } from "./collector.ts";
import { eventually, test } from "../../harness.ts";
import { RecordingConnection } from "../../compatibility/vectors/recording_connection.ts";

function sender(): BulkSender {
  const limits = resolveLimits();
  const bulk: BulkSender = new BulkSender({
    outbox: new Outbox(new RecordingConnection(), () => bulk.pump()),
    slabs: new SlabPool(limits),
    limits,
    counters: { bytesInline: 0, bytesCopied: 0, bytesChunked: 0, bytesHanded: 0 },
    clock: systemClock,
  });
  return bulk;
}

/** Sends a megabyte that nobody else keeps. */
function sendLarge(bulk: BulkSender): { transfer: BulkTransfer; bytes: WeakRef<object> } {
  const bytes = new Uint8Array(1_000_000);
  const head = Uint8Array.of(1);
  const message = bulk.take(FrameKind.ask, head, [Uint8Array.of(2), bytes]);
  return { transfer: bulk.send(message), bytes: new WeakRef(bytes.buffer) };
}

test("the bytes of a large message are let go once it was sent, not with its transfer", async () => {
  const bulk = sender();
  const { transfer, bytes } = sendLarge(bulk);
  await eventually(() => {
    collect();
    return bytes.deref() === undefined;
  }, { what: "the end of the bytes" });
  transfer.drop(); // its owner still has it; there is nothing left to drop
});
