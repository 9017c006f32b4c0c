/** A call is handled after what its sender has sent before it, whatever else arrives meanwhile. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { encodeValue } from "../../../lib/actors/wire/codec.ts";
import { FrameKind } from "../../../lib/actors/wire/frame.ts";
import { eventually, test } from "../../harness.ts";
import { blockFor } from "../../system/blocking.ts";
import { Arena, askOf } from "./arena.ts";
import { fields, rawFrame, type RawPeer } from "./raw_peer.ts";

class Counting {
  static isClosed = false;
  async *numbers() {
    try {
      for (let n = 0;; n++) yield await Promise.resolve(n);
    } finally {
      Counting.isClosed = true;
    }
  }
  isClosed() {
    return Counting.isClosed;
  }
}

/** How the end of a stream and a call behind it arrive. */
const ARRIVALS: Readonly<Record<string, (peer: RawPeer, frames: readonly Uint8Array[]) => void>> = {
  "in one read": (peer, frames) => peer.send(Uint8Array.of(...frames.flatMap((one) => [...one]))),
  "in two reads of one turn": (peer, frames) => frames.forEach((one) => peer.send(one)),
};

for (const [how, send] of Object.entries(ARRIVALS)) {
  for (const beside of ["", ", beside the call of another peer"]) {
    test(`a call behind the end of a stream, ${how}${beside}, comes after the producer's finally`, async () => {
      await using arena = await Arena.open({ transport: pul.tcp() });
      const counting = await arena.spawn(Counting, "actors/counting");
      const [peer, other] = [await arena.link(), await arena.link()];
      Counting.isClosed = false;
      peer.send(askOf(1, counting, "numbers"));
      await eventually(() => peer.ofKind(FrameKind.item).length > 0);
      const streamId = peer.ofKind(FrameKind.item)[0]!.payload[0]!;
      await arena.heard(peer);
      send(peer, [rawFrame(FrameKind.stop, fields(streamId)), askOf(3, counting, "isClosed")]);
      if (beside !== "") other.send(askOf(1, counting, "isClosed"));
      blockFor(20); // both sockets have something to read when the loop looks at them
      await eventually(() => peer.ofKind(FrameKind.reply).length === 2);
      const [, answer] = peer.ofKind(FrameKind.reply);
      assert.deepEqual([...answer!.payload], [3, ...encodeValue(true)]);
    });
  }
}
