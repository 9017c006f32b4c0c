/** Statuses, limits and resuming, on a simulated clock and without sockets. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { gateway, type GatewayOptions } from "../../lib/gateway/mod.ts";
import { ManualClock } from "../../lib/testing/time/manual_clock.ts";
import { systemClock } from "../../lib/base/platform/clock.ts";
import { silentLogger } from "../../lib/base/platform/logger.ts";
import { eventually, test } from "../harness.ts";
import { settled } from "../transports/raw_http.ts";
import { Desk, METHODS } from "./desk.ts";
import { brief, by, byToken } from "./site.ts";

async function start(
  options: GatewayOptions<{ id: string }> = {},
  spawn: pul.ClassSpawnOptions<[]> = {},
) {
  const clock = Object.assign(new ManualClock(), { defer: systemClock.defer });
  const warnings: unknown[] = [];
  const logger: pul.Logger = {
    ...silentLogger,
    warn: (_, fields) => warnings.push(`${fields?.error}`),
  };
  const system = await pul.actorSystem({ storage: "memory", clock, logger });
  const counts = await (await Desk.spawn({ system, name: "desk", ...spawn })).counts();
  const app = gateway({
    actors: { desk: METHODS },
    resumable: { desk: ["story"] },
    identify: byToken,
    system,
    ...options,
  });
  const post = async (method: string, args: unknown[] = [], init = by("ann")) =>
    await app.request(`/actors/desk/${method}`, {
      method: "POST",
      body: JSON.stringify(args),
      ...init,
    });
  const resume = ({ headers }: Response, seen: number, user = "ann", method = "story") =>
    post(
      method,
      [],
      by(user, {
        "last-event-id": `${headers.get("pulsing-stream")}:${seen}`,
        accept: "application/x-ndjson",
      }),
    );
  const end = async () => void await Promise.all([system.shutdown(), clock.advance(60_000)]);
  return { clock, system, counts, warnings, post, resume, [Symbol.asyncDispose]: end };
}

async function advice(responding: Promise<Response>): Promise<string> {
  const { headers } = await responding;
  return `${await brief(responding)} ${headers.get("retry-after")} ${
    headers.get("x-should-retry")
  }`;
}

test("gateway: only a call that no actor has handled looks safe to repeat", async () => {
  await using site = await start();
  assert.equal(await advice(site.post("refuse")), "422 business null null");
  assert.equal(await advice(site.post("crash")), "500 actor-error null false");
  assert.equal(await advice(site.post("via", [["nobody"], "add"])), "500 actor-error null false");
  assert.equal(await advice(site.post("self")), "500 not-encodable null false");
  const running = site.post("wait");
  await eventually(() => site.counts.waiting);
  site.system.kill("desk");
  assert.equal(await advice(running), "500 call-interrupted null false");
  assert.equal(await advice(site.post("add")), "503 no-instance 1 null");
  await site.system.shutdown();
  assert.equal(await advice(site.post("add")), "503 shutdown 1 null");
});

test("gateway: a full mailbox is 429", async () => {
  await using site = await start({}, {
    concurrency: "sequential",
    mailboxCapacity: 1,
    mailboxOverflow: "reject",
  });
  const calls = [1, 2, 3].map(() => site.post("wait"));
  assert.equal(await advice(Promise.race(calls)), "429 mailbox-full 1 null");
});

test("gateway: unknown errors are logged and hidden, unless exposeErrors is set", async () => {
  await using site = await start();
  assert.doesNotMatch(await (await site.post("crash")).text(), /secret|stack|desk/);
  assert.deepEqual(site.warnings, ["PulsingActorError: the secret"]);
  assert.deepEqual(await (await site.post("refuse")).json(), {
    error: { kind: "business", message: "balance too low", code: 402, details: { missing: 5 } },
  });
  await using open = await start({ exposeErrors: true });
  assert.match(
    await (await open.post("crash")).text(),
    /"message":"the secret","stack":".*desk\.ts/,
  );
});

test("gateway: a deadline is at most callTimeoutMs, and also ends a stuck allow", async () => {
  await using site = await start({
    allow: ({ method }) => method !== "add" || new Promise(() => {}),
  });
  const within = (ms: number) => by("ann", { "pulsing-timeout-ms": `${ms}` });
  assert.equal((await (await site.post("about", [], within(500))).json()).deadlineMs, 500);
  assert.equal((await (await site.post("about", [], within(1e9))).json()).deadlineMs, 60_000);
  const stream = await site.post("count", [1]);
  const calls = [site.post("add"), site.post("wait"), site.post("wait", [], within(500))];
  await eventually(() => site.counts.waiting === 2);
  await site.clock.advance(61_000);
  for (const call of calls) assert.equal(await advice(call), "504 timeout null false");
  assert.equal(site.counts.aborted, 2);
  assert.match(await stream.text(), /^data: 1\n\nevent: end/);
});

test("gateway: calls and streams are limited for each client, before the actor runs", async () => {
  await using site = await start({ limits: { maxCalls: 1, maxStreams: 1 } });
  const stream = await site.post("count", [9]);
  assert.equal(await advice(site.post("count", [9])), "429 limit-exceeded 1 null");
  await stream.body!.cancel();
  assert.match(await brief(site.post("count", [1])), /^200/);
  void site.post("wait");
  await eventually(() => site.counts.waiting);
  assert.equal(await brief(site.post("note", ["ann"])), "429 limit-exceeded");
  assert.equal(await brief(site.post("note", ["bob"], by("bob"))), "200 null");
  assert.deepEqual(site.counts.notes, ["bob"]);
});

test("gateway: a stream resumes only for its user and method, while its items are kept", async () => {
  let isAllowed = true;
  await using site = await start({ limits: { resumeBytes: 1_000 }, allow: () => isAllowed });
  const first = await site.post("story", [100]);
  await first.text();
  assert.equal(await brief(site.resume(first, 98)), "200 99\n100\n");
  const wrong = [
    site.resume(first, 5),
    site.resume(first, 101),
    site.resume(first, 98, "bob"),
    site.resume(first, 98, "ann", "count"),
  ];
  for (const answer of wrong) assert.equal(await brief(answer), "410 stream-expired");
  isAllowed = false;
  assert.equal(await brief(site.resume(first, 98)), "403 forbidden");
  await site.clock.advance(30_000);
  assert.equal(await brief(site.resume(first, 98)), "410 stream-expired");
  assert.equal(site.counts.produced, 100);
});

test("gateway: without its client a resumable stream fills its store, and ends after resumeMs", async () => {
  await using site = await start({ limits: { resumeBytes: 1_000, maxResumableStreams: 1 } });
  const complete = await site.post("story", [0]);
  await complete.text();
  await (await site.post("story", [1_000])).body!.cancel();
  assert.equal(await settled(() => site.counts.produced), 16);
  assert.equal(await brief(site.resume(complete, 0)), "410 stream-expired");
  assert.equal(await brief(site.post("story", [1], by("bob"))), "429 limit-exceeded");
  await site.clock.advance(29_999);
  assert.equal(site.counts.finished, 1);
  await site.clock.advance(1);
  await eventually(() => site.counts.finished === 2);
});

test("gateway: it uses the system of the node, else its own, else the global one", async () => {
  await using withDesk = await start();
  await using without = await pul.actorSystem();
  const add = (options: GatewayOptions, env?: object) =>
    brief(
      gateway({ actors: { desk: ["add"] }, ...options }).request("/actors/desk/add", {
        method: "POST",
        body: "[1,2]",
      }, env),
    );
  assert.equal(await add({ system: without }, { system: withDesk.system }), "200 3");
  assert.equal(await add({}), "503 not-initialized");
  await using _global = await pul.init();
  await Desk.spawn({ name: "desk" });
  assert.equal(await add({ system: without }), "503 no-instance");
  assert.equal(await add({}), "200 3");
  await pul.shutdown();
});

test("gateway: a reader of a topic that falls behind gets an error instead of a gap", async () => {
  await using system = await pul.actorSystem({ logger: silentLogger });
  const response = await gateway({ topics: { news: ["read"] }, system }).request("/topics/news");
  const writer = await system.topic.write("news");
  for (const first of [0, 9_000]) {
    await Promise.all(Array.from({ length: 9_000 }, (_, n) => writer.publish(first + n)));
  }
  const text = await response.text();
  assert.match(text, /event: error\ndata: .*"reader-evicted".*\n\n$/);
  [...text.matchAll(/^data: (\d+)/gm)].forEach(([, n], index) => assert.equal(Number(n), index));
});
