import assert from "node:assert/strict";
import { isPulsingError } from "../../../../lib/base/errors.ts";
import { seededRandom } from "../../../../lib/base/platform/random.ts";
import { ManualClock } from "../../../../lib/testing/mod.ts";
import { VirtualNetwork } from "../../../../lib/testing/network/virtual_network.ts";
import type { Connection } from "../../../../lib/base/contracts/transport.ts";
import { FrameKind, MAGIC } from "../../../../lib/actors/wire/frame.ts";
import { test } from "../../../harness.ts";

/** One end of a connection with its events: the first byte of what arrives, `closed`, `drain`. */
class End {
  readonly connection: Connection;
  readonly events: string[] = [];
  constructor(connection: Connection, now: () => number) {
    this.connection = connection;
    connection.start({
      onBytes: (bytes) => void this.events.push(`${bytes[0]}@${Math.floor(now())}`),
      onDrain: () => void this.events.push("drain"),
      onClose: (error) => void this.events.push(error === undefined ? "closed" : "reset"),
    });
  }
  write(...bytes: number[]): boolean {
    return this.connection.write(Uint8Array.from(bytes));
  }
}

/** Two hosts; the second one listens. */
function network(seed = 1) {
  const clock = new ManualClock();
  const net = new VirtualNetwork(clock, seededRandom(seed));
  const [a, b] = [net.host("a"), net.host("b")];
  net.setConditions({ delay: { minMs: 10, maxMs: 10 } });
  const now = () => clock.now();
  const accepted: End[] = [];
  const accept = (connection: Connection) => void accepted.push(new End(connection, now));
  const listen = () =>
    net.transport(b).listen({ address: "b:1", accept, handshakeTimeoutMs: 1_000 });
  const dial = (signal?: AbortSignal) =>
    net.transport(a).dial("b:1", signal === undefined ? {} : { signal });
  const pair = async () => {
    await listen();
    const dialled = dial();
    await clock.advance(20);
    const near = new End(await dialled, now);
    near.connection.write(MAGIC);
    await clock.advance(10);
    accepted[0]!.events.length = 0;
    return [near, accepted[0]!] as const;
  };
  const there = net.route(a, b);
  const back = net.route(b, a);
  return { clock, net, a, b, accepted, listen, dial, pair, there, back };
}

const failureOf = (promise: Promise<unknown>) => {
  let failure: unknown;
  promise.catch((error) => failure = error);
  return () => failure;
};

test("VirtualNetwork: each write has its own delay, and none overtakes another", async () => {
  const { clock, pair, net } = network();
  const [near, far] = await pair();
  net.setConditions({ delay: { minMs: 1, maxMs: 50 } });
  for (let n = 1; n <= 20; n++) {
    near.write(n);
    await clock.advance(10);
  }
  await clock.advance(50);
  const [numbers, times] = [0, 1].map((part) =>
    far.events.map((it) => Number(it.split("@")[part]))
  );
  assert.deepEqual(numbers, [...Array(21).keys()].slice(1));
  const delays = times!.map((time, index) => time - 30 - 10 * index);
  assert.ok(Math.min(...delays) < 15 && Math.max(...delays) > 35, String(delays));
  assert.ok(delays.every((delay) => delay >= 0 && delay <= 50), String(delays));
});

test("VirtualNetwork: a cut blocks one direction without an error on either side", async () => {
  const { clock, pair, there } = network();
  const [near, far] = await pair();
  near.write(1); // still on its way when the route is cut
  await clock.advance(5);
  there.cut();
  near.write(2);
  far.write(3);
  near.write(4);
  await clock.advance(60_000);
  assert.deepEqual([near.events, far.events], [["3@45"], []]);
  assert.equal(near.connection.bufferedBytes, 3);
  there.heal();
  await clock.advance(10);
  assert.deepEqual(far.events, ["1@60045", "2@60045", "4@60045"]);
  assert.equal(near.connection.bufferedBytes, 0);
});

test("VirtualNetwork: a cut also holds back a reset", async () => {
  const { clock, pair, back, b } = network();
  const [near] = await pair();
  back.cut();
  b.crash();
  await clock.advance(60_000);
  assert.deepEqual(near.events, []);
  back.heal();
  await clock.advance(10);
  assert.deepEqual(near.events, ["reset"]);
});

test("VirtualNetwork: after a crash the other side gets everything written before, then the reset", async () => {
  const { clock, pair, b, dial } = network();
  const [near, far] = await pair();
  far.write(7);
  b.crash();
  near.write(1);
  await clock.advance(9);
  assert.deepEqual(near.events, []);
  await clock.advance(1);
  assert.deepEqual(near.events, ["7@40", "reset"]);
  assert.equal(near.write(2), true);
  await clock.advance(1_000);
  assert.deepEqual(far.events, [], "its code never runs again");
  const failure = failureOf(dial());
  await clock.advance(20);
  assert.ok(isPulsingError(failure(), "node-unreachable"));
});

test("VirtualNetwork: a dial across a cut waits for the heal, or until it is aborted", async () => {
  for (const cut of ["there", "back"] as const) {
    const { clock, listen, dial, accepted, [cut]: route } = network();
    await listen();
    route.cut();
    const given = new AbortController();
    const failure = failureOf(dial(given.signal));
    let up = false;
    void dial().then(() => up = true);
    await clock.advance(60_000);
    assert.deepEqual([failure(), up, accepted.length], [undefined, false, 0]);
    given.abort(new Error("too long"));
    await clock.settle();
    assert.match(String(failure()), /too long/);
    route.heal();
    await clock.advance(20);
    assert.deepEqual([up, accepted.length], [true, 1], "the one given up connects nobody");
  }
});

test("VirtualNetwork: heal does not unclog, and a dial needs both directions", async () => {
  const { clock, pair, there } = network();
  const [near, far] = await pair();
  there.clog();
  there.cut();
  near.write(1);
  there.heal();
  await clock.advance(100);
  assert.deepEqual(far.events, []);
  there.unclog();
  await clock.advance(10);
  assert.deepEqual(far.events, ["1@140"]);
});

test("VirtualNetwork: while the receiver is frozen, the buffer of the sender fills up", async () => {
  const { clock, pair, b } = network();
  const [near, far] = await pair();
  b.clock.freeze();
  near.write(1);
  near.connection.write(new Uint8Array(2_000_000));
  near.write(2);
  await clock.advance(1_000);
  assert.deepEqual([near.events, far.events, near.connection.bufferedBytes], [[], [], 2_000_002]);
  b.clock.thaw();
  await clock.settle();
  assert.deepEqual(far.events, ["1@1030", "0@1030", "2@1030"]);
  assert.deepEqual([near.events, near.connection.bufferedBytes], [["drain"], 0]);
});

test("VirtualNetwork: a frozen listener accepts connections after the thaw", async () => {
  const { clock, listen, dial, accepted, b } = network();
  await listen();
  b.clock.freeze();
  const dialled = dial();
  await clock.advance(20);
  const near = await dialled;
  near.start({ onBytes() {}, onDrain() {}, onClose() {} });
  near.write(MAGIC);
  await clock.advance(1_000);
  assert.equal(accepted.length, 0);
  b.clock.thaw();
  await clock.settle();
  assert.deepEqual(accepted[0]?.events, ["240@1020"]);
});

test("VirtualNetwork: abort drops bytes that have not arrived, close does not", async () => {
  for (const verb of ["abort", "close"] as const) {
    const { clock, pair, there } = network();
    const [near, far] = await pair();
    there.cut();
    near.write(1);
    near.connection[verb]();
    there.heal();
    await clock.advance(30);
    assert.deepEqual(far.events, verb === "abort" ? ["closed"] : ["1@40", "closed"]);
    assert.deepEqual(near.events, ["closed"]);
  }
});

const control = (n: number) => Uint8Array.of(0, 0, 0, 3, FrameKind.control, n, n);
const tell = (n: number) => Uint8Array.of(0, 0, 0, 3, FrameKind.tell, n, n);

test("VirtualNetwork: loss drops control frames, and delays all others without reordering them", async () => {
  const { clock, pair, net } = network();
  const [near, far] = await pair();
  net.setConditions({ lossRate: 1 });
  near.connection.write(control(1));
  near.connection.write(tell(1));
  await clock.advance(200_000);
  assert.equal(far.events.length, 1, "the tell came after all its retransmissions");
  assert.ok(Number(far.events[0]!.split("@")[1]) > 30_000, far.events[0]);
  net.setConditions({ lossRate: 0.3 });
  const [before, start] = [far.events.length, clock.now()];
  for (let n = 0; n < 200; n++) {
    near.connection.write(n % 2 === 0 ? tell(n) : control(n));
    await clock.advance(0.125); // writes of one moment share their fate
  }
  await clock.advance(200_000);
  const came = far.events.length - before;
  assert.ok(came > 100 + 50 && came < 100 + 90, `${came} of 200 came`);
  const last = Number(far.events.at(-1)!.split("@")[1]) - start;
  assert.ok(last >= 200 && last < 60_000, `the last after ${last} ms`);
});

test("VirtualNetwork: a duplicate directly follows its frame, and the rate can change at any time", async () => {
  const { clock, pair, net } = network();
  const [near, far] = await pair();
  const pieces: number[][] = [];
  far.connection.start({ onBytes: (bytes) => pieces.push([...bytes]), onDrain() {}, onClose() {} });
  net.setConditions({ duplicateRate: 1 });
  near.connection.write(control(1).slice(0, 6)); // the first part of a frame
  await clock.advance(10);
  assert.deepEqual(pieces, []);
  net.setConditions({ duplicateRate: 0 });
  near.connection.write(Uint8Array.of(1, ...tell(2)));
  near.connection.write(control(3));
  await clock.advance(10);
  assert.deepEqual(pieces.flat(), [control(1), tell(2), control(3)].flatMap((part) => [...part]));
  net.setConditions({ duplicateRate: 1 });
  pieces.length = 0;
  near.connection.write(Uint8Array.of(...tell(4), ...control(5)));
  await clock.advance(10);
  assert.deepEqual(pieces.flat(), [tell(4), control(5), control(5)].flatMap((part) => [...part]));
});

test("VirtualNetwork: equal seeds lead to equal delays, different seeds to different ones", async () => {
  const timesOf = async (seed: number) => {
    const { clock, pair, net } = network(seed);
    const [near, far] = await pair();
    net.setConditions({ delay: { minMs: 0, maxMs: 1_000 } });
    for (let n = 0; n < 10; n++) {
      near.write(n);
      await clock.advance(1_000);
    }
    return far.events;
  };
  assert.deepEqual(await timesOf(5), await timesOf(5));
  assert.notDeepEqual(await timesOf(5), await timesOf(6));
});

test("VirtualNetwork: a dial by name reaches a host that listens, and names can change", async () => {
  const { clock, net, a, listen } = network();
  await listen();
  net.name("all", ["nobody", "b"]);
  const transport = net.transport(a);
  const found = transport.lookup!("all:1");
  const dialled = transport.dial("all:1");
  await clock.advance(20);
  assert.deepEqual(await found, ["nobody:1", "b:1"]);
  assert.equal((await dialled).remoteAddress, "b:1");
  net.name("all", []);
  const failure = failureOf(transport.lookup!("all:1"));
  await clock.settle();
  assert.ok(isPulsingError(failure(), "node-unreachable"));
});
