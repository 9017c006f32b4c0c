/** A peer that lies about what it has taken of large messages, or says nothing. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { encodeValue } from "../../../lib/actors/wire/codec.ts";
import { FrameKind } from "../../../lib/actors/wire/frame.ts";
import { bytesOnly } from "../../link/byte_transport.ts";
import { eventually, test } from "../../harness.ts";
import { BareNode, recordingLogger } from "../leak/bare_node.ts";
import { fields, rawFrame, RawPeer } from "./raw_peer.ts";

const CHUNK_BYTES = 65_536;

class Source {
  make(length: number): Uint8Array {
    return new Uint8Array(length);
  }
}

async function arena() {
  const logger = recordingLogger();
  const transport = bytesOnly(pul.memory(new pul.MemoryNetwork(pul.systemClock)));
  const limits = { chunkBytes: CHUNK_BYTES };
  const node = new BareNode({ clock: pul.systemClock, transport, limits, logger });
  const address = await node.listen();
  const cell = await node.spawn(Source, "actors/source");
  const peer = await RawPeer.link(transport, address, "leak");
  const make = (callId: number, length: number) => {
    const head = Uint8Array.of(1, ...fields(cell.actorId, "make", encodeValue([length])));
    peer.send(rawFrame(FrameKind.ask, fields(callId, head)));
  };
  const got = () =>
    peer.ofKind(FrameKind.chunk).reduce((sum, { payload }) => sum + payload.length - 1, 0);
  const dispose = async () => {
    await peer.end();
    await node[Symbol.asyncDispose]();
  };
  return { node, peer, make, got, logger, [Symbol.asyncDispose]: dispose };
}

const taken = (bytes: number) => rawFrame(FrameKind.taken, fields(bytes));

test("a peer that takes nothing gets no more than the window, and small answers all the same", async () => {
  await using at = await arena();
  at.make(1, 5_000_000);
  await eventually(() => at.got() > 0, { what: "a chunk" });
  for (let callId = 3; callId < 43; callId += 2) at.make(callId, 10);
  await eventually(() => at.peer.ofKind(FrameKind.reply).length === 20, { what: "small replies" });
  assert.ok(at.got() <= 5 * CHUNK_BYTES, `${at.got()} bytes`);
  const link = at.node.links.get(at.peer.nodeId)!;
  assert.ok(link.isOpen);
});

test("a peer that takes as it says gets everything", async () => {
  await using at = await arena();
  at.make(1, 2_000_000);
  let told = 0;
  await eventually(() => {
    const news = at.got() - told;
    if (news > 0) at.peer.send(taken(news));
    told += news;
    return told >= 2_000_000;
  }, { what: "all bytes" });
});

for (const [name, bytes] of [["than it got", 10_000_000], ["without any", 1]] as const) {
  test(`a peer that says it has taken more ${name} is cut off`, async () => {
    await using at = await arena();
    if (bytes > 1) {
      at.make(1, 5_000_000);
      await eventually(() => at.got() > 0, { what: "a chunk" });
    }
    at.peer.send(taken(bytes));
    await eventually(() => at.peer.isEnded, { what: "the end of the link" });
    const lost = at.logger.lines.find(([, text]) => text === "link ended")?.[2]?.error;
    assert.ok(pul.isPulsingError(lost, "node-lost"), String(lost));
    assert.ok(pul.isPulsingError(lost.cause, "protocol-violation"), String(lost.cause));
    assert.match(lost.cause.message, /bytes taken: only \d+ are under way/);
  });
}
