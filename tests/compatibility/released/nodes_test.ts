/** Nodes of the release and nodes of today work in one cluster. */

import assert from "node:assert/strict";
import type { ActorProxy, NodeId } from "../../../mod.ts";
import { runtime } from "../../harness.ts";
import type { ReadyChild } from "../../tools/other_runtime.ts";
import { isLong } from "../../tools/test_length.ts";
import { Host, type NodeOptions } from "./host.ts";
import { Peer } from "./peer.ts";
import { type Release, releasesSince, startWithRelease, test } from "./release.ts";

/** A way to build a cluster. */
interface Way {
  readonly name: string;
  readonly release: Release;
  readonly passphrase: string;
  /** Whose node the others join. */
  readonly first: "today" | "release";
  /** Whether that node is the head. */
  readonly hasHead: boolean;
}

/** The nodes of both, by the processes that they are in. */
interface Cluster extends AsyncDisposable {
  readonly today: Host;
  readonly release: ActorProxy<Host>;
}

const SECRET = "gr\u00fcn \u2603 and long enough to be no word";

const WAYS: readonly Omit<Way, "release">[] = [
  { name: "gossip over TCP", passphrase: "", first: "today", hasHead: false },
  { name: "gossip over TLS", passphrase: SECRET, first: "release", hasHead: false },
  { name: "a head of today over TLS", passphrase: SECRET, first: "today", hasHead: true },
  { name: "a head of the release over TCP", passphrase: "", first: "release", hasHead: true },
];

const SCRIPT = new URL("./node_script.ts", import.meta.url);
/** Records in a queue, and items of a stream, of which none may be lost. */
const COUNT = 50;
const TRACE = "0af7651916cd43dd8448eb211c80319c";

for (const release of ["first", ...releasesSince("0.2.0")] as const) {
  for (const way of waysWith(release)) {
    test(`nodes of the ${release} release and of today in one cluster: ${way.name}`, async () => {
      await workTogether({ ...way, release });
    });
  }
}

/** A release runs on Deno. In the short form, one cluster shows that nodes on Bun work with it. */
function waysWith(release: Release): typeof WAYS {
  if (isLong) return WAYS;
  if (release !== "first") return WAYS.filter(({ name }) => name === "gossip over TLS");
  return runtime === "deno" ? WAYS.filter(({ name }) => name === "a head of today over TLS") : [];
}

/** Does in a cluster of four nodes what programs do, until only two nodes are left. */
async function workTogether(way: Way): Promise<void> {
  await using cluster = await openCluster(way);
  const { today, release } = cluster;
  await Promise.all([
    ...[today.talk("today-1", "release-1"), today.talk("today-2", "release-2")],
    ...[release.talk("release-1", "today-1"), release.talk("release-2", "today-2")],
  ]);

  const system = today.at("today-1");
  const peer = (await system.resolve("release-1")).asType(Peer);
  const own = (await system.resolve("today-1")).asType(Peer);
  const withState = { traceparent: `fe-${TRACE}-b7ad6b7169203331-01-ot=th:8` };
  assert.equal(await peer.$with(withState).traceId(), TRACE); // sent with the header of tracestate
  assert.equal(await peer.traceIdOf(own, withState), TRACE); // as a stored job has it
  await using kept = await system.queue.write("kept", { numBuckets: 8 });
  await kept.put(Array.from({ length: COUNT }, (_, id) => ({ id })));
  const callAll = (leaving: NodeId) => [
    ...[today.callAll("today-1", leaving), release.callAll("release-1", leaving)],
  ];
  await Promise.all([...callAll(await release.nodeId("release-2")), release.leave("release-2")]);
  await Promise.all([...callAll(today.nodeId("today-2")), leaveInStream(today, "today-2", peer)]);
  assert.equal((await peer.read("kept", COUNT)).length, COUNT);
}

/** Starts two nodes of today in this process, and two of the release in another one. */
async function openCluster(way: Way): Promise<Cluster> {
  const { passphrase, first, hasHead } = way;
  const options = (firstAddr?: string): NodeOptions => {
    if (firstAddr === undefined) return { passphrase, isHeadNode: hasHead };
    return { passphrase, ...hasHead ? { headAddr: firstAddr } : { seeds: [firstAddr] } };
  };
  await using opening = new AsyncDisposableStack();
  let child: ReadyChild | undefined = undefined;
  opening.defer(() => child?.[Symbol.asyncDispose]()); // last, since the others would look for it
  const today = opening.use(new Host());
  const addr = first === "today" ? await today.start("today-1", options()) : undefined;
  child = await startWithRelease(SCRIPT, ["release-1", JSON.stringify(options(addr))], way.release);
  const joining = options(addr ?? child.line);
  if (first === "release") await today.start("today-1", joining);
  const host = await today.at("today-1").resolve("host", { timeoutMs: 20_000 });
  const release = host.asType(Host);
  await Promise.all([today.start("today-2", joining), release.start("release-2", joining)]);
  const all = opening.move();
  return { today, release, [Symbol.asyncDispose]: () => all.disposeAsync() };
}

/** A node leaves while a peer reads a stream of it, which goes on to its end. */
async function leaveInStream(host: Host, name: string, peer: ActorProxy<Peer>): Promise<void> {
  const counting = (await host.at(name).resolve(name)).asType(Peer);
  const read: number[] = [];
  let leaving: Promise<void> | undefined;
  for await (const n of peer.relay(counting, COUNT)) {
    read.push(n);
    leaving ??= host.leave(name);
  }
  await leaving;
  assert.equal(read.length, COUNT);
}
