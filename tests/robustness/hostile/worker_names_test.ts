/** What links between threads call things means nothing on a link to another node. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { encodeValue } from "../../../lib/actors/wire/codec.ts";
import { FrameKind } from "../../../lib/actors/wire/frame.ts";
import { eventually, test } from "../../harness.ts";
import { Counter, Relay } from "../../worker/worker_actors.ts";
import { fields, rawFrame, RawPeer } from "./raw_peer.ts";

const WITH_METHOD = 1;

test("worker names: a peer reaches actors in workers by their id, and nothing else by any name", async () => {
  const transport = pul.memory(new pul.MemoryNetwork(pul.systemClock));
  const common = { transport, logger: pul.silentLogger };
  await using system = await pul.actorSystem({ ...common, addr: "a:0", workers: 1 });
  await using other = await pul.actorSystem({ ...common, addr: "b:0", seeds: [system.addr!] });
  const relay = await Relay.spawn({ system, placement: "worker" });
  const made = await relay.beside({});
  const victim = await Counter.spawn({ system: other });
  const peer = await RawPeer.link(transport, system.addr!, "pulsing");
  let callId = -1;
  const ask = async (target: string, method: string, args: unknown[]) => {
    callId += 2;
    const head = fields(callId, WITH_METHOD, target, method);
    const before = peer.frames.length;
    peer.send(rawFrame(FrameKind.ask, Uint8Array.of(...head, ...encodeValue(args))));
    const isAnswer = (kind: number) =>
      [FrameKind.reply, FrameKind.failure, FrameKind.refusal].some((one) => one === kind);
    return await eventually(() => peer.frames.slice(before).find(({ kind }) => isAnswer(kind)));
  };
  assert.equal((await ask(made.actorId, "incr", [5]))?.kind, FrameKind.reply);
  assert.equal((await ask(relay.$ref.actorId, "seen", []))?.kind, FrameKind.reply);
  const relayed = `${victim.$ref.actorId} ${other.nodeId} ${other.addr} `;
  const strange = [
    ["service", "end", []],
    ["service", "stop", [relay.$ref.actorId]],
    [relayed, "incr", [1]],
    [`${made.actorId} ${system.nodeId}  `, "incr", [1]],
    [`${made.actorId}0`, "incr", [1]],
    [made.actorId.slice(0, 10), "incr", [1]],
  ] as const;
  for (const [target, method, args] of strange) {
    assert.equal((await ask(target, method, [...args]))?.kind, FrameKind.refusal, target);
  }
  assert.equal(await victim.incr(), 1);
  assert.equal(await made.asType(Counter).incr(), 6);
  await peer.end();
});
