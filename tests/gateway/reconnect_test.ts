/** What a client does when its connection, its gateway or its token is lost. */

import assert from "node:assert/strict";
import { connect } from "../../lib/client/mod.ts";
import { eventually, test } from "../harness.ts";
import { freeAddress } from "../transports/loopback.ts";
import type { Desk } from "./desk.ts";
import { startRelay } from "./relay.ts";
import { byToken, startSite } from "./site.ts";

for (const transport of ["websocket", "http"] as const) {
  test(`client by ${transport}: after a cut, sent calls fail and the others go on with a new token`, async () => {
    await using site = await startSite({ identify: byToken, limits: { maxCalls: 1 } });
    await using relay = await startRelay(site.addr);
    let tokens = 0;
    await using cluster = await connect(relay.url, { transport, token: () => `t${++tokens}` });
    const desk = await cluster.resolve<typeof Desk>("desk");
    const [stream, sent, unsent] = [await desk.count(1e6, 9_000), desk.wait(), desk.about()];
    await eventually(() => site.counts.waiting);
    relay.cut();
    await assert.rejects(sent, { kind: "node-lost", retryable: true });
    await assert.rejects(Array.fromAsync(stream), { kind: "node-lost" });
    assert.deepEqual((await unsent).user, { id: `t${Math.max(2, tokens)}` });
    await eventually(() => site.counts.aborted === 1 && site.counts.finished === 1);
    assert.equal(site.counts.waiting, 1);
  });

  test(`client by ${transport}: a resumable stream has each item once across cuts`, async () => {
    await using site = await startSite({ identify: byToken });
    await using relay = await startRelay(site.addr);
    await using cluster = await connect(relay.url, { transport, token: "ann" });
    const desk = await cluster.resolve<typeof Desk>("desk");
    let seen = 0;
    for await (const item of desk.story(1_500, 2_000)) {
      assert.equal(Number(item), ++seen);
      if (seen % 290 === 1) relay.cut();
    }
    assert.deepEqual([seen, site.counts.produced], [1_500, 1_500]);
  });

  test(
    `client by ${transport}: no call fails or runs twice when one of two gateways shuts down`,
    async () => {
      await using one = await startSite({}, "node port", { addr: await freeAddress() });
      await using two = await startSite({}, "node port", { addr: await freeAddress() });
      await using cluster = await connect([one.url, two.url], { transport, reconnectMs: 100 });
      const desk = await cluster.resolve<typeof Desk>("desk");
      const [running, stream] = [desk.wait(), await desk.count(100, 9_000)];
      const onItsWay = desk.note("on its way");
      const shutdown = one.system.shutdown();
      await onItsWay;
      assert.deepEqual([one.counts.notes, two.counts.notes], [[], ["on its way"]]);
      one.actor.release();
      assert.deepEqual([await running, (await Array.fromAsync(stream)).length], ["released", 100]);
      await Promise.all([shutdown, two.system.shutdown()]);
      await assert.rejects(desk.add(1, 2), { kind: "node-unreachable", retryable: true });
      await assert.rejects(connect(one.url), { kind: "node-unreachable" });
      await using _again = await startSite({}, "node port", { addr: one.addr });
      assert.equal(await desk.add(1, 2), 3);
    },
    { tier: "timed" },
  );
}

test(
  "client: both sides give up a silent connection, and a stream that is too old says so",
  async () => {
    await using site = await startSite({ resumeMs: 1, limits: { heartbeatMs: 50 } });
    await using relay = await startRelay(site.addr);
    const token = async () =>
      void await eventually(() => site.counts.produced === 0 || site.counts.finished);
    await using cluster = await connect(relay.url, { token });
    const desk = await cluster.resolve<typeof Desk>("desk");
    const story = await desk.story(1e6, 9_000);
    relay.mute();
    await assert.rejects(desk.add(1, 2), /is silent/);
    await assert.rejects(Array.fromAsync(story), { kind: "stream-expired", retryable: false });
    relay.cut();
  },
  { tier: "timed" },
);

test("client: an open connection renews its token, and ends when it gets no valid one", async () => {
  let [token, checks] = ["first", 0];
  await using site = await startSite({
    limits: { reidentifyMs: 10 },
    identify(request) {
      const token = byToken(request)?.id;
      checks++;
      return token !== "expired" && { id: token === "bob's" ? "bob" : "ann", token };
    },
  });
  await assert.rejects(connect(site.url, { token: "expired" }), { kind: "unauthenticated" });
  assert.equal(checks, 1);
  await using cluster = await connect(site.url, { token: () => token });
  const desk = await cluster.resolve("desk");
  const running = desk.wait();
  token = "second";
  await eventually(async () => (await desk.about()).user.token === "second");
  assert.equal(site.counts.aborted, 0);
  token = "bob's";
  await assert.rejects(running, { kind: "node-lost" });
  const stream = await desk.quiet();
  token = "expired";
  await assert.rejects(stream.next(), { kind: "node-lost" });
  await assert.rejects(desk.add(1, 2), { kind: "unauthenticated", retryable: false });
  token = "third";
  assert.equal(await desk.add(1, 2), 3);
});
