/**
 * What one node does with another one. Nodes of today and of the release run this same file.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { ActorProxy, ActorRef, ActorSystem, Terminated } from "../../../mod.ts";
import { pul } from "./package.ts";
import { Peer } from "./peer.ts";

type PeerProxy = ActorProxy<Peer>;

/** More than one message or one part of a large message holds. */
const LARGE_BYTES = 3_000_000;
/** More items than a producer may be ahead of its consumer. */
const ITEMS = 2_000;
const RECORDS = 40;

/** Each of these arrives as it was sent. */
const VALUES: readonly unknown[] = [
  [undefined, null, true, -0, 2 ** 53, 0.1, 2n ** 70n, "grün \u2603"],
  { date: new Date(3), map: new Map([[{ key: 1 }, new Set([1])]]), nested: [[{ a: [] }]] },
  { floats: Float64Array.of(1, NaN), bytes: Uint8Array.of(1, 2), errors: [new RangeError("far")] },
  { bytes: new Uint8Array(LARGE_BYTES).fill(5), text: "x".repeat(LARGE_BYTES) },
];

/** Is told when an actor has ended. */
class Watching {
  readonly #ended = Promise.withResolvers<Terminated>();

  watch(actor: ActorRef): void {
    pul.context().watch(actor);
  }
  onTerminated(notice: Terminated): void {
    this.#ended.resolve(notice);
  }
  async ended(): Promise<Terminated> {
    return await this.#ended.promise;
  }
}

/**
 * Does with a peer on another node what programs do with actors, queues and topics.
 *
 * @param system The node that does it.
 * @param name The name of the peer.
 */
export async function talk(system: ActorSystem, name: string): Promise<void> {
  const ref = await system.resolve(name, { timeoutMs: 20_000 });
  const peer = ref.asType(Peer);
  for (const value of VALUES) assert.deepEqual(await peer.echo(value), value);
  assert.equal(await ref.asAny().echo?.("untyped"), "untyped");
  await readErrors(peer);
  await useStreams(peer);
  await useReferences(system, peer);
  await giveUp(peer);
  await useQueue(system, peer, `records of ${system.nodeId}`);
  await useTopic(system, peer, `news of ${system.nodeId}`);
}

async function readErrors(peer: PeerProxy): Promise<void> {
  const refusal = await failureOf(peer.refuse());
  assert.ok(refusal instanceof pul.PulsingBusinessError, String(refusal));
  assert.deepEqual([refusal.code, refusal.message, refusal.details], [402, "no", { left: 3 }]);
  const failure = await failureOf(peer.fail());
  assert.ok(failure instanceof pul.PulsingActorError, String(failure));
  assert.deepEqual([failure.errorName, failure.message], ["TypeError", "broken"]);
  const missing = await failureOf(peer.$any().nothing?.());
  assert.ok(pul.isPulsingError(missing, "method-not-found"), String(missing));
}

async function useStreams(peer: PeerProxy): Promise<void> {
  assert.equal((await Array.fromAsync(peer.count(ITEMS))).length, ITEMS);
  for await (const n of peer.count(ITEMS)) if (n === 3) break;
  const numbers = (async function* () {
    for (let i = 0; i < ITEMS; i++) yield i;
  })();
  assert.equal(await peer.sum(numbers), ITEMS * (ITEMS - 1) / 2);
}

/** Hands over an actor, spawns one there, and watches one that fails. */
async function useReferences(system: ActorSystem, peer: PeerProxy): Promise<void> {
  const mine = await system.spawnClass(Peer);
  assert.equal(await peer.callBack(mine.$any(), "back"), "back");
  const { nodeId } = peer.$ref;
  const theirs = await system.spawnClass(Peer, { placement: nodeId });
  assert.deepEqual([theirs.$ref.nodeId, await theirs.echo(1)], [nodeId, 1]);
  const watching = await system.spawnClass(Watching);
  const child = await peer.child();
  await watching.watch(child);
  await child.tell("on purpose");
  const { id, reason, error } = await watching.ended();
  assert.deepEqual([id, reason, error?.message], [child.actorId, "failed", "on purpose"]);
}

/** The other node is told the deadline of a call, and that the caller no longer waits. */
async function giveUp(peer: PeerProxy): Promise<void> {
  const timeoutMs = 60_000;
  const timeLeft = await peer.$with({ timeoutMs }).timeLeft() ?? 0;
  assert.ok(timeLeft > 0 && timeLeft <= timeoutMs, String(timeLeft));
  const late = await failureOf(peer.$with({ timeoutMs: 20 }).wait("a deadline"));
  assert.ok(pul.isPulsingError(late, "timeout"), String(late));
  const user = new AbortController();
  const call = failureOf(peer.$with({ signal: user.signal }).wait("an abort"));
  await peer.echo("is handled after the call has begun");
  user.abort("unwanted");
  assert.equal(await call, "unwanted");
  while ((await peer.heard("an abort")).length === 0) await pause();
}

async function useQueue(system: ActorSystem, peer: PeerProxy, name: string): Promise<void> {
  await using writer = await system.queue.write(name, { numBuckets: 8 });
  const records = Array.from({ length: RECORDS }, (_, n) => ({ id: `${n}`, n }));
  await writer.put(records.slice(1));
  await writer.put(records[0]!);
  const read = await peer.read(name, RECORDS) as typeof records;
  assert.deepEqual(read.sort((a, b) => a.n - b.n), records);
  await using reader = await system.queue.read(name, { group: "peers" });
  assert.deepEqual(await reader.get(), [], "the group has read everything");
}

async function useTopic(system: ActorSystem, peer: PeerProxy, name: string): Promise<void> {
  await peer.listen(name);
  await using writer = await system.topic.write(name);
  const { delivered, failed } = await writer.publish({ n: 1 }, { mode: "wait-all" });
  assert.deepEqual([delivered, failed, await peer.heard(name)], [1, 0, [{ n: 1 }]]);
}

async function failureOf(call: PromiseLike<unknown> | undefined): Promise<unknown> {
  return await call?.then(() => undefined, (error) => error);
}

async function pause(): Promise<void> {
  await new Promise((resolve) => setTimeout(resolve, 5));
}
