/** Which calls share a write. */

import assert from "node:assert/strict";
import { Outbox } from "../../../../lib/actors/link/frames/outbox.ts";
import { FrameKind, LENGTH_BYTES } from "../../../../lib/actors/wire/frame.ts";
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
