import assert from "node:assert/strict";
import net from "node:net";
import timers from "node:timers/promises";
import * as pul from "../../../../mod.ts";
import { TestCluster } from "../../../../lib/testing/mod.ts";
import { test } from "../../../harness.ts";
import { pause, reportOf } from "../counter.ts";

class Ordinary {
  readonly born = [Date.now(), Math.random()];
  async look() {
    const start = performance.now();
    clearTimeout(Number(setTimeout(() => assert.fail("it was cleared"), 5)));
    await pause(1_000);
    await timers.setTimeout(200);
    await new Promise((resolve) => AbortSignal.timeout(30).onabort = resolve);
    await new Promise((resolve) => setImmediate(resolve));
    const isOwn = pul.getSystem() === pul.context().system;
    const tookMs = performance.now() - start;
    return { born: this.born, id: crypto.randomUUID(), date: new Date(), tookMs, isOwn };
  }
}

test("timers, clocks and random numbers of actors escaped the simulation", async () => {
  const look = async (seed: number) => {
    await using cluster = await TestCluster.start(1, { seed });
    return await (await cluster.at(0).system.spawnClass(Ordinary)).look();
  };
  const seen = await look(1);
  assert.deepEqual([seen.tookMs, seen.date.getUTCFullYear(), seen.isOwn], [1_230, 2000, true]);
  assert.deepEqual(await look(1), seen);
  assert.notDeepEqual((await look(2)).born, seen.born);
});

test("the timers of a node wait while it is frozen, and end when it is killed", async () => {
  let ticks = 0;
  const onStart = () => setInterval(() => ticks++, 1_000);
  await using cluster = await TestCluster.start(1, { onStart });
  await cluster.advance(3_000);
  cluster.freeze(0, 5_000);
  await cluster.advance(5_500);
  assert.equal(ticks, 4);
  cluster.kill(0);
  await cluster.advance(5_000);
  await cluster.restart(0);
  await cluster.advance(1_000);
  assert.equal(ticks, 5);
});

test("code outside of the nodes keeps real time, and the globals come back", async () => {
  const globals = () => [setTimeout, Date, Date.now, Math.random, fetch, performance.now];
  const before = globals();
  {
    await using cluster = await TestCluster.start(1);
    const start = cluster.now();
    await pause(2);
    assert.equal(cluster.now(), start);
    assert.ok(new Date().getFullYear() > 2020);
    assert.equal(new Date().constructor, Date);
  }
  await assert.rejects(
    TestCluster.start(1, { onStart: () => assert.fail("no start") }),
    /no start/,
  );
  assert.deepEqual(globals(), before);
});

test("a node that uses the real network fails the run, even if it catches the error", async () => {
  let connections = 0;
  const server = net.createServer((socket) => connections += Number(socket.destroy().destroyed));
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  await using _ = server;
  const { port } = server.address() as net.AddressInfo;
  const uses: [() => unknown, RegExp][] = [
    [
      () => fetch(`http://127.0.0.1:${port}/a`),
      /use fetch\(".*\/a"\) in node-0: .* option "fetch"/,
    ],
    [() => new WebSocket(`ws://127.0.0.1:${port}`), /use a WebSocket in node-0: .* fake client/],
    [() => net.connect(port, "127.0.0.1"), /use a socket of node:net in node-0/],
  ];
  for (const [use, message] of uses) {
    const onStart = () => Promise.resolve().then(use).catch(() => {});
    assert.match(await reportOf(async (run) => void await run.start(1, { onStart })), message);
  }
  await using _cluster = await TestCluster.start(1, {
    fetch: async (request) => new Response(`got ${await request.text()}`),
    async onStart() {
      const response = await fetch(`http://127.0.0.1:${port}`, { method: "POST", body: "it" });
      assert.equal(await response.text(), "got it");
    },
  });
  assert.equal(connections, 0);
});
