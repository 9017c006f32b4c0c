/** Streams that are open for long: users who lose their rights, and `EventSource`s at a restart. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { connect } from "../../lib/client/mod.ts";
import { gateway } from "../../lib/gateway/mod.ts";
import { eventually, test } from "../harness.ts";
import { startRelay } from "./relay.ts";
import { SERVERS } from "./servers.ts";
import { brief, by, byToken, startSite } from "./site.ts";

class Room {
  state = { lines: 0 };
  async *quiet(): AsyncGenerator<never> {
    const { signal } = pul.context();
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    yield* [];
  }
}

const EXPOSED = {
  actors: { desk: ["quiet", "story", "add", "wait"] },
  entities: { Room: ["quiet", "$changes"] },
  topics: { news: ["read"] },
  resumable: { desk: ["story"], Room: ["$changes"] },
  limits: { reidentifyMs: 10 },
  allow: () => true,
} as const;
const EVENT_SOURCE = { headers: { accept: "text/event-stream" } };

/** A gateway whose `identify` looks a user's rights up, and whose `allow` relies on them. */
async function startBanning(server = SERVERS[0]) {
  const banned = new Set<string>();
  const asked: unknown[] = [];
  const site = await startSite({
    ...EXPOSED,
    identify(request) {
      const id = byToken(request)!.id;
      return { id, isBanned: banned.has(id) };
    },
    allow: ({ user, method, args }) => (asked.push(args[0]), method === "add" || !user.isBanned),
  }, server);
  pul.entity(Room, { name: "Room", system: site.system });
  return Object.assign(site, { banned, asked });
}

for (const transport of ["websocket", "http"] as const) {
  test(`client by ${transport}: a banned user's streams end, also a resumed one, and nothing else`, async () => {
    await using site = await startBanning();
    await using relay = await startRelay(site.addr);
    await using ann = await connect(relay.url, { transport, token: "ann" });
    await using bob = await connect(site.url, { transport, token: "bob" });
    const [desk, room] = [await ann.resolve("desk"), ann.entity("Room").at("a")];
    const story = await desk.story(1e6, 9_000);
    const lost = await ann.read("news");
    relay.cut();
    await assert.rejects(lost.next(), { kind: "node-lost" });
    const news = await ann.read("news", { onGap: assert.fail });
    const streams = [story, news, await desk.quiet(), await room.quiet(), room.$changes()];
    await streams[4].next();
    const others = await bob.read("news");
    site.asked.length = 0;
    await eventually(() => site.asked.includes(1e6));
    site.banned.add("ann");
    await eventually(() => site.counts.finished === 1);
    for (const stream of streams) {
      await assert.rejects(Array.fromAsync(stream), { kind: "forbidden", retryable: false });
    }
    assert.equal(await desk.add(1, 2), 3);
    await using writer = await site.system.topic.write("news");
    await eventually(async () => (await writer.stats()).subscriberCount === 1);
    await writer.publish("for bob");
    assert.equal((await others.next()).value, "for bob");
  });
}

for (const server of SERVERS) {
  test(`gateway in ${server}: a banned user's plain streams end with an error`, async () => {
    await using site = await startBanning(server);
    const responses = await Promise.all([
      site.post("quiet", [], by("ann")),
      site.post("/entities/Room/a/quiet", [], by("ann")),
      fetch(`${site.url}/entities/Room/a/$changes`, by("ann")),
      fetch(`${site.url}/entities/Room/a/$changes`, by("ann", { accept: "application/x-ndjson" })),
      fetch(`${site.url}/topics/news`, by("ann")),
    ]);
    site.banned.add("ann");
    for (const response of responses) {
      assert.match(await response.text(), /{"error":{"kind":"forbidden"[^\n]*\n+$/);
    }
    await eventually(() => site.counts.aborted === 1);
  });
}

test("gateway: a plain stream ends when its check fails in any way", async () => {
  const cases: [kind: string, identify: () => unknown][] = [
    ["unauthenticated", () => undefined],
    ["unauthenticated", () => "another user"],
    ["system", () => Promise.reject(new Error("no database"))],
    ["timeout", () => new Promise(() => {})],
  ];
  for (const [kind, later] of cases) {
    let checks = 0;
    await using site = await startSite({
      ...EXPOSED,
      limits: { reidentifyMs: 10, callTimeoutMs: 1_000 },
      identify: () => checks++ < 2 ? "ann" : later(),
    });
    assert.match(await brief(fetch(`${site.url}/topics/news`)), RegExp(`"kind":"${kind}"`));
    assert.equal(checks, 3);
  }
}, { tier: "timed" });

test("gateway: a plain stream whose token has expired can be resumed with a fresh one", async () => {
  let valid = "old";
  await using site = await startSite({
    ...EXPOSED,
    resumable: { desk: ["quiet"] },
    identify: (request) => byToken(request)?.id === valid && "ann",
  });
  const first = await site.post("quiet", [], by("old"));
  valid = "new";
  assert.match(await first.text(), /unauthenticated/);
  site.actor.release();
  const headers = { "last-event-id": `${first.headers.get("pulsing-stream")}:0` };
  assert.match(await brief(site.post("quiet", [], by("new", headers))), /"released"/);
});

test("gateway: an EventSource gets a stream that ends for each failure that may pass", async () => {
  let identify = (): unknown => "ann";
  const limits = { maxStreams: 1 };
  await using site = await startSite({ ...EXPOSED, limits, identify: () => identify() });
  const listen = (path = "topics/news", more = {}) =>
    brief(fetch(`${site.url}/${path}`, { headers: { ...EVENT_SOURCE.headers, ...more } }));
  const ending = (kind: string, id = "") =>
    RegExp(`^200 ${id}event: error\ndata: {"error":{"kind":"${kind}".*\n\n$`);
  const stale = await listen("entities/Room/a/$changes", { "last-event-id": "abc:1" });
  assert.match(stale, ending("stream-expired", "id:\n"));
  assert.equal(await listen("topics/other"), "404 actor-not-found");
  const open = await fetch(`${site.url}/topics/news`, EVENT_SOURCE);
  assert.match(await listen(), ending("limit-exceeded"));
  identify = () => undefined;
  assert.equal(await listen(), "401 unauthenticated");
  identify = () => Promise.reject(new Error("no database"));
  assert.match(await listen(), ending("system"));

  identify = () => "ann";
  const running = brief(site.post("wait"));
  await eventually(() => site.counts.waiting);
  const shutdown = site.system.shutdown();
  await open.text();
  assert.match(await listen(), ending("shutdown"));
  assert.match(await listen("entities/Room/a/$changes"), ending("shutdown"));
  assert.equal(await listen("topics/news", { accept: "*/*" }), "503 shutdown");
  site.actor.release();
  await Promise.all([running, shutdown]);

  const early = gateway({ topics: EXPOSED.topics }).request("/topics/news", EVENT_SOURCE);
  assert.match(await brief(early), ending("not-initialized"));
});
