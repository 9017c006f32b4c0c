/** The repeated checks of open streams: when they run, and what follows if one fails. */

import assert from "node:assert/strict";
import { systemClock } from "../../lib/base/platform/clock.ts";
import { silentLogger } from "../../lib/base/platform/logger.ts";
import { seededRandom } from "../../lib/base/platform/random.ts";
import { connect, keepOpen } from "../../lib/client/mod.ts";
import { Frame, VERSION } from "../../lib/client/protocol/frames.ts";
import { encode } from "../../lib/client/protocol/values.ts";
import { gateway, type GatewayOptions } from "../../lib/gateway/mod.ts";
import { ManualClock } from "../../lib/testing/time/manual_clock.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { Desk } from "./desk.ts";
import { NO_HEARTBEAT, openPage, Score, TRANSPORTS, watch } from "./page.ts";
import { RawConnection } from "./raw_connection.ts";
import { SERVERS } from "./servers.ts";
import { brief, startSite } from "./site.ts";

const EXPOSED = {
  actors: { desk: ["quiet", "add"] },
  entities: { Score: ["$changes"] },
  topics: { news: ["read"] },
  workflows: { order: ["result", "output"] },
  limits: { ...NO_HEARTBEAT, reidentifyMs: 20, bodyTimeoutMs: Infinity },
} as const;

const FAILURES = {
  system: () => new Error("no database"),
  business: () => new pul.PulsingBusinessError(429, "later"),
};

for (const transport of TRANSPORTS) {
  for (const [kind, failure] of Object.entries(FAILURES)) {
    test(`client by ${transport}: a check that fails as "${kind}" ends streams as retryable, and subscriptions go on`, async () => {
      let isDown = false;
      const failed: string[] = [];
      await using site = await startSite({
        ...EXPOSED,
        allow({ method }) {
          if (!isDown) return true;
          failed.push(method);
          throw failure();
        },
      });
      const { system } = site;
      const score = pul.entity(Score, { name: "Score", system }).at("a");
      const order = pul.workflow("order", async (run) => await run.waitFor("paid"), {
        backend: "memory",
        system,
      }).at("a");
      await order.start();
      await using cluster = await connect(site.url, { transport });
      const desk = await cluster.resolve("desk");
      const run = cluster.workflow("order").at("a");
      const result = run.result();
      const output = Array.fromAsync(run.output());
      const states = watch(cluster.entity<Score>("Score").at("a").$changes());
      let gaps = 0;
      watch(await cluster.read("news", { onGap: () => gaps++ }));
      const quiet = await desk.quiet();
      await eventually(() => states.items.length === 1);
      await desk.add(1, 2);

      isDown = true;
      await assert.rejects(quiet.next(), { kind, retryable: true });
      await assert.rejects(desk.quiet().next(), { kind, retryable: true });
      await assert.rejects(desk.add(1, 2), { kind, retryable: false });
      await eventually(() => site.counts.aborted === 1);
      const hasFailedTwice = (method: string) => failed.filter((one) => one === method).length > 1;
      await eventually(() => ["$changes", "read", "result", "output"].every(hasFailedTwice));
      isDown = false;
      await score.add();
      await order.send("paid", 7);
      await eventually(() => states.items.at(-1)?.points === 1 && gaps === 1);
      assert.equal(await result, 7);
      await output;
    });
  }

  test(`client by ${transport}: allow is asked again without identify, with a fresh token`, async () => {
    let token = "first";
    let isRevoked = false;
    const seen = new Set<string | null>();
    await using site = await startSite({
      ...EXPOSED,
      allow: ({ request }) => seen.add(request.headers.get("authorization")) && !isRevoked,
    });
    await using cluster = await connect(site.url, { transport, token: () => token });
    const news = await cluster.read("news", { onGap: assert.fail });
    token = "second";
    await eventually(() => seen.has("Bearer second"));
    isRevoked = true;
    await assert.rejects(news.next(), { kind: "forbidden", retryable: false });
  });
}

for (const server of SERVERS) {
  test(`gateway in ${server}: allow is asked again for a plain stream without identify`, async () => {
    const links = new Set(["1"]);
    let checks = 0;
    await using site = await startSite({
      ...EXPOSED,
      allow: ({ request }) => ++checks > 0 && links.has(new URL(request.url).search.slice(1)),
    }, server);
    const response = await fetch(`${site.url}/topics/news?1`);
    await eventually(() => checks > 2);
    links.clear();
    assert.match(await response.text(), /"kind":"forbidden"/);
  });
}

const FIRST_CHECKS = {
  throws: () => Promise.reject(new Error("no database")),
  "throws 429": () => Promise.reject(new pul.PulsingBusinessError(429, "later")),
  "throws 503": () => Promise.reject(new pul.PulsingBusinessError(503, "no database")),
  hangs: () => new Promise<never>(() => {}),
};

for (const [how, fail] of Object.entries(FIRST_CHECKS)) {
  test(`gateway: a stream that it has never served may be opened again if allow ${how}`, async () => {
    const clock = new ManualClock();
    let failures = Infinity;
    const allow = () => {
      if (failures-- <= 0) return true;
      if (how === "hangs") queueMicrotask(() => clock.advance(2_000));
      return fail();
    };
    const limits = { ...NO_HEARTBEAT, bodyTimeoutMs: Infinity, callTimeoutMs: 1_000 };
    await using site = await startSite({ ...EXPOSED, allow, limits }, "node port", { clock });
    await using cluster = await connect(site.url);
    const desk = await cluster.resolve("desk");
    await assert.rejects(desk.quiet().next(), { retryable: true });
    await assert.rejects(desk.add(1, 2), { retryable: how === "hangs" });

    failures = 1;
    let isOpen = false;
    const stream = keepOpen(async () => {
      const opened = await desk.quiet();
      isOpen = true;
      return opened;
    });
    const reading = stream.next();
    await Promise.race([reading, eventually(() => isOpen)]);
    await stream.cancel();
  });
}

test("client: a run's result gives up after reconnectMs of failed checks", async () => {
  const workflows = { order: ["result" as const] };
  await using site = await startSite({ workflows, allow: FIRST_CHECKS.throws });
  await using cluster = await connect(site.url, { reconnectMs: 200 });
  await assert.rejects(cluster.workflow("order").at("a").result(), { kind: "system" });
});

test("client: keepOpen passes on a refusal by allow", async () => {
  const allow = () => Promise.reject(new pul.PulsingBusinessError(501, "not in your plan"));
  await using site = await startSite({ ...EXPOSED, allow });
  await using cluster = await connect(site.url);
  const desk = await cluster.resolve("desk");
  await assert.rejects(keepOpen(() => desk.quiet()).next(), { code: 501, retryable: false });
});

test("gateway: an allow that throws is logged once a minute, with a count", async () => {
  const clock = new ManualClock();
  const counts: unknown[] = [];
  const logger: pul.Logger = { ...silentLogger, warn: (_, fields) => counts.push(fields?.unsaid) };
  const allow = FIRST_CHECKS.throws;
  await using site = await startSite({ allow }, "node port", { clock, logger });
  for (const method of ["quiet", "story", "add"]) await brief(site.post(method));
  await clock.advance(60_000);
  await brief(site.post("quiet"));
  assert.deepEqual(counts, [undefined, 2]);
});

test("client: the pause grows for a subscription that opens and fails again and again", async () => {
  const openedAt: number[] = [];
  let checks = 0;
  await using site = await startSite({
    ...EXPOSED,
    allow() {
      if (++checks % 2 === 0) throw new Error("no database");
      return true;
    },
  });
  await using page = await openPage(site.url, { transport: "websocket" });
  const { clock } = page;
  const idle = clock.pendingTimers;
  watch(await page.cluster.read("news", { onGap: () => openedAt.push(clock.now()) }));
  for (const pauseMs of [100, 200, 400, 800]) {
    await eventually(() => clock.pendingTimers > idle);
    const before = openedAt.length;
    await clock.advance(pauseMs - 1);
    assert.equal(clock.pendingTimers, idle + 1);
    await clock.advance(1);
    await eventually(() => openedAt.length > before);
  }
  assert.deepEqual(openedAt, [100, 300, 700, 1_500]);
});

for (const kind of ["not-owner", "shutdown"] as const) {
  for (const when of ["open", "pausing"]) {
    test(`client: subscriptions that are ${when} end at once with a retryable "${kind}" of their signal`, async () => {
      await using site = await startSite({ ...EXPOSED, limits: NO_HEARTBEAT });
      const { system } = site;
      pul.entity(Score, { name: "Score", system });
      const body = async (run: pul.WorkflowContext) => await run.waitFor("paid");
      await pul.workflow("order", body, { backend: "memory", system }).at("a").start();
      await using page = await openPage(site.url, { transport: "websocket", closeOnHide: true });
      const { cluster } = page;
      const leaving = new AbortController();
      const { signal } = leaving;
      const run = cluster.workflow("order").at("a").$with({ signal });
      const errors: unknown[] = [];
      for (
        const waiting of [
          Array.fromAsync(await cluster.read("news", { signal, onGap() {} })),
          Array.fromAsync(cluster.entity<Score>("Score").at("a").$with({ signal }).$changes()),
          Array.fromAsync(run.output()),
          run.result(),
        ]
      ) waiting.catch((error) => errors.push(error));
      await cluster.resolve("desk");
      if (when === "pausing") page.fire("pagehide");
      await page.clock.settle();
      leaving.abort(new pul.PulsingRuntimeError("moved", { kind, retryable: true }));
      await eventually(() => errors.length === 4);
      for (const error of errors) assert.equal(error, signal.reason);
    });
  }
}

/** A gateway on a manual clock, with twelve quiet streams that were opened together. */
async function startTiles<User>(way: "connection" | "plain", options: GatewayOptions<User>) {
  const clock = new ManualClock();
  const deferManually = clock.defer.bind(clock);
  // What is deferred runs before the time moves on, and also if it stands still.
  clock.defer = (callback) => {
    const pending = [callback];
    const run = () => pending.pop()?.();
    deferManually(run);
    systemClock.defer(run);
  };
  const system = await pul.actorSystem({
    storage: "memory",
    clock,
    random: seededRandom(1),
    logger: pul.silentLogger,
  });
  const counts = await (await Desk.spawn({ system, name: "desk" })).counts();
  const limits = { ...NO_HEARTBEAT, bodyTimeoutMs: Infinity };
  const app = gateway({ actors: EXPOSED.actors, limits, system, ...options });
  const connection = await RawConnection.open(app);
  connection.onFrame = (kind) => {
    if (kind === Frame.renew) {
      connection.write(Frame.hello, 0, { version: VERSION, token: `${clock.now()}` });
    }
  };
  const texts: Promise<string>[] = [];
  for (let id = 1; id <= 12; id++) {
    if (way === "connection") {
      connection.write(Frame.call, id, ["actor", "desk", "quiet", encode([id])]);
    } else {
      const response = await app.request("/actors/desk/quiet", { method: "POST", body: `[${id}]` });
      texts.push(response.text());
    }
  }
  await eventually(() => counts.waiting === 12);
  const end = async () => {
    connection[Symbol.dispose]();
    await Promise.all([system.shutdown(), clock.advance(60_000), ...texts]);
  };
  return { clock, counts, connection, [Symbol.asyncDispose]: end };
}

for (const way of ["connection", "plain"] as const) {
  test(`gateway: ${way} streams are checked at different times, just after each minute`, async () => {
    let now = () => 0;
    const times = new Map<unknown, number[]>();
    await using tiles = await startTiles(way, {
      identify: () => ({ id: "ann", iat: now() }),
      allow: ({ args: [id] }) => Boolean(times.set(id, [...times.get(id) ?? [], now()])),
    });
    now = () => tiles.clock.now();
    await tiles.clock.advance(183_000);
    for (const [opened, first, ...later] of times.values()) {
      assert.ok(opened === 0 && first! >= 60_000 && first! <= 63_000);
      assert.deepEqual(later.map((at) => Math.round(at - first!)), [60_000, 120_000]);
    }
    assert.equal(new Set([...times.values()].map(([, first]) => first)).size, 12);
  });
}

test("gateway: an allow that needs a fresh token and limits the rate ends no stream", async () => {
  let now = () => 0;
  const times: number[] = [];
  await using tiles = await startTiles("connection", {
    allow({ request }) {
      if (now() === 0) return true;
      times.push(now());
      if (times.filter((at) => at > now() - 1_000).length > 5) throw FAILURES.business();
      return now() - Number(request.headers.get("authorization")?.slice("Bearer ".length)) < 5_000;
    },
  });
  now = () => tiles.clock.now();
  await tiles.clock.advance(183_000);
  assert.deepEqual([tiles.counts.aborted, times.length], [0, 36]);
});

test("gateway: a token that comes during a check is checked after it", async () => {
  const slow = Promise.withResolvers<void>();
  let rights = ["read"];
  let checks = 0;
  await using tiles = await startTiles("connection", {
    identify: () => ({ id: "ann", rights }),
    async allow({ user }) {
      if (++checks === 24) await slow.promise;
      return user.rights.includes("read");
    },
    limits: { ...NO_HEARTBEAT, bodyTimeoutMs: Infinity, callTimeoutMs: 600_000 },
  });
  await tiles.clock.advance(63_000);
  rights = [];
  await tiles.clock.advance(60_000);
  await eventually(() => tiles.counts.aborted === 11);
  slow.resolve();
  await eventually(() => tiles.counts.aborted === 12);
});

test("gateway: a check that hangs ends its stream as retryable", async () => {
  let checks = 0;
  await using tiles = await startTiles("connection", {
    allow: () => ++checks <= 12 || new Promise(() => {}),
  });
  await tiles.clock.advance(123_000);
  await eventually(() => tiles.connection.failure(12) && tiles.counts.aborted === 12);
  const { kind, retryable } = tiles.connection.failure(12)!;
  assert.deepEqual([kind, retryable, checks], ["timeout", true, 24]);
});
