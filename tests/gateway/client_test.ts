/** The client library against a gateway, with each transport and in each server. */

import assert from "node:assert/strict";
import { Hono } from "hono";
import { mount } from "hono/mount";
import * as pul from "../../mod.ts";
import {
  connect,
  PulsingActorError,
  PulsingBusinessError,
  PulsingTimeoutError,
} from "../../lib/client/mod.ts";
import { gateway } from "../../lib/gateway/mod.ts";
import { eventually, test } from "../harness.ts";
import { settled } from "../transports/raw_http.ts";
import { Desk } from "./desk.ts";
import { serveNatively, SERVERS } from "./servers.ts";
import { byToken, startSite } from "./site.ts";

for (const server of SERVERS) {
  for (const transport of ["websocket", "http"] as const) {
    const title = `client by ${transport} to ${server}`;

    test(`${title}: calls have the values, errors and options of a node's`, async () => {
      await using site = await startSite({ identify: byToken, cors: { origin: "*" } }, server);
      await using cluster = await connect(site.url, { transport, token: "ann" });
      const desk = await cluster.resolve<typeof Desk>("desk");
      assert.equal(await desk.add(1, 2) satisfies number, 3);
      assert.deepEqual(await desk.echo(site.actor.rich()), site.actor.rich());
      assert.equal(await desk.echo("x".repeat(600_000)), "x".repeat(600_000));
      await assert.rejects(desk.echo("x".repeat(1_100_000)), {
        kind: "limit-exceeded",
        retryable: false,
      });
      await assert.rejects(desk.echo(() => {}), { kind: "not-encodable" });
      await assert.rejects(desk.self(), { kind: "not-encodable" });
      await assert.rejects(
        desk.refuse(),
        new PulsingBusinessError(402, "balance too low", { missing: 5 }),
      );
      await assert.rejects(
        desk.crash(),
        (error) => error instanceof PulsingActorError && !/secret/.test(error.message),
      );
      await assert.rejects(desk.release(), { kind: "actor-not-found" });
      await assert.rejects(cluster.resolve("other"), { kind: "actor-not-found" });
      await assert.rejects(desk.$with({ timeoutMs: 20 }).wait(), PulsingTimeoutError);
      const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
      const about = await desk.$with({ timeoutMs: 9_000, traceparent }).about();
      assert.deepEqual([about.user, about.traceparent.slice(0, 35)], [
        { id: "ann" },
        traceparent.slice(0, 35),
      ]);
      assert.ok(about.deadlineMs! <= 9_000);
    }, { tier: "timed" });

    test(`${title}: a call keeps its tracestate`, async () => {
      await using site = await startSite({ actors: { desk: ["tracestate"] } }, server);
      await using cluster = await connect(site.url, { transport });
      const desk = await cluster.resolve<typeof Desk>("desk");
      const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
      const cases = [
        [{ traceparent, tracestate: "a=1 ,ot=th:8" }, "a=1,ot=th:8"],
        [{ traceparent, tracestate: "malformed" }, undefined],
        [{ traceparent, tracestate: undefined }, undefined],
        [{ tracestate: "a=1" }, undefined],
      ] as const;
      for (const [options, seen] of cases) {
        assert.equal(await desk.$with(options).tracestate(), seen);
      }
    });

    test(`${title}: a stream that is not read pauses only its own generator`, async () => {
      await using site = await startSite({}, server);
      await using cluster = await connect(site.url, { transport });
      const desk = await cluster.resolve<typeof Desk>("desk");
      const stream = await desk.count(2_500);
      assert.ok(await settled(() => site.counts.produced) <= 1_024);
      assert.equal(await desk.add(1, 2), 3);
      assert.deepEqual(
        await Array.fromAsync(stream),
        Array.from({ length: 2_500 }, (_, n) => n + 1),
      );
      const broken = desk.broken();
      assert.equal((await broken.next()).value, 1);
      await assert.rejects(broken.next(), PulsingActorError);
    });

    test(`${title}: break, cancel, a signal and close end the work of the actor`, async () => {
      await using site = await startSite({}, server);
      await using cluster = await connect(site.url, { transport });
      const desk = await cluster.resolve<typeof Desk>("desk");
      for await (const _ of desk.story(1e6, 9_000)) break;
      const leaving = new AbortController();
      const bound = desk.$with({ signal: leaving.signal });
      const [stream, call, quiet] = [await bound.count(1e6, 9_000), bound.wait(), desk.quiet()];
      await eventually(() => site.counts.waiting === 2);
      leaving.abort(new Error("enough"));
      await Promise.all(
        [call, stream.next(), bound.add(1, 2)].map((one) => assert.rejects(one, /enough/)),
      );
      await quiet.cancel();
      await eventually(() => site.counts.finished === 2 && site.counts.aborted === 2);
      await desk.story(1e6, 9_000).next();
      await Promise.all([assert.rejects(desk.wait(), { kind: "shutdown" }), cluster.close()]);
      await assert.rejects(desk.add(1, 2), { kind: "shutdown" });
      await eventually(() => site.counts.finished === 3);
    });

    test(`${title}: streams in the arguments are uploaded as the actor reads them`, async () => {
      await using site = await startSite({ limits: { maxUploadBytes: 2_000_000 } }, server);
      await using cluster = await connect(site.url, { transport });
      const desk = await cluster.resolve<typeof Desk>("desk");
      const bytes = (length: number) => new Blob([new Uint8Array(length)]).stream();
      assert.equal(await desk.sum(1, bytes(1_500_000)), 1_500_001);
      await assert.rejects(desk.sum(1, bytes(2_100_000)), { kind: "limit-exceeded" });
      await assert.rejects(desk.sum(0, site.actor.broken()), /the secret/);
      const doubled = desk.doubled(site.actor.count(1e6) as AsyncIterable<number>);
      assert.equal((await doubled.next()).value, 2);
      assert.ok(await settled(() => site.counts.produced) <= 2_048);
      await doubled.cancel();
      await eventually(() => site.counts.finished);
    });
  }

  test(`client to ${server}: it reaches a gateway inside of another app, also without upgrades`, async () => {
    const own = new Hono();
    await using system = await pul.actorSystem({ addr: "127.0.0.1:0", http: own.fetch });
    await Desk.spawn({ system, name: "desk" });
    const app = gateway({ actors: { desk: ["add"] }, system });
    own.get("/plain/connect", (context) => context.text("no upgrades here", 400));
    own.route("/routed", app).route("/plain", app).all("/mounted/*", mount(app.fetch));
    await using native = server === "node port"
      ? undefined
      : serveNatively({ ...app, fetch: own.fetch });
    for (const path of ["routed", "plain/", "mounted"]) {
      const transport = path === "routed" ? "websocket" : "auto";
      await using cluster = await connect(`http://${native?.addr ?? system.addr}/${path}`, {
        transport,
      });
      assert.equal(await (await cluster.resolve("desk")).add(1, 2), 3);
    }
  });
}

test("client: calls arrive in order although allow is slow, and wait above the gateway's maxCalls", async () => {
  await using site = await startSite({
    limits: { maxCalls: 8 },
    allow: ({ args: [n] }) =>
      Number(n) % 5 > 0 || new Promise((allow) => setTimeout(allow, 2, n !== 10)),
  });
  await using cluster = await connect(site.url);
  const desk = await cluster.resolve<typeof Desk>("desk");
  const numbers = Array.from({ length: 60 }, (_, n) => n);
  await Promise.allSettled(numbers.map((n) => desk.note(n)));
  assert.deepEqual(site.counts.notes, numbers.filter((n) => n !== 10));
});

test("client: misuse fails at once, and a proxy is harmless to look at", async () => {
  await using site = await startSite();
  await assert.rejects(connect("localhost:1"), /http or https URL/);
  await assert.rejects(connect([]), /is empty/);
  await assert.rejects(connect(site.url, { reconnectMs: -1 }), RangeError);
  const leaving = new AbortController();
  const token = () => new Promise<string>(() => leaving.abort(new Error("enough")));
  await assert.rejects(connect(site.url, { token, signal: leaving.signal }), /enough/);
  await using cluster = await connect(site.url);
  const desk = await cluster.resolve<typeof Desk>("desk");
  assert.deepEqual([`${desk}`, JSON.stringify(desk)], ["ClientProxy(desk)", "{}"]);
  // @ts-expect-error -- interceptors trust headers, so a client cannot set them
  assert.throws(() => desk.$with({ headers: {} }), /option "headers"/);
  // @ts-expect-error -- the arguments have the types of the method
  assert.equal(await desk.add("a", "b"), "ab");
  // @ts-expect-error -- an attribute is not a method
  await assert.rejects(desk.secret(), { kind: "actor-not-found" });
  await assert.rejects(Array.fromAsync((await cluster.resolve("desk")).add(1, 2)), /not a stream/);
});
