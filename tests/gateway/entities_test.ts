/** Entities behind a gateway. */

import { Hono } from "hono";
import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { connect } from "../../lib/client/mod.ts";
import { gateway } from "../../lib/gateway/mod.ts";
import { silentLogger } from "../../lib/base/platform/logger.ts";
import { eventually, test } from "../harness.ts";
import { startRelay } from "./relay.ts";
import { brief, by, byToken, startSite } from "./site.ts";

let sleeps = 0;

class Room {
  state = { lines: [] as string[] };
  say(text: string): number {
    return this.state.lines.push(text);
  }
  about(): unknown {
    return [pul.context().key, pul.context().user];
  }
  *lines(): Generator<string> {
    yield* this.state.lines;
  }
  onIdle(): void {
    sleeps++;
  }
}

test("gateway: the key of an entity comes from the URL, and allow sees the same one", async () => {
  await using site = await startSite({
    entities: { Room: ["about", "state"] },
    identify: byToken,
    allow: ({ kind, actor, key }) => kind === "entity" && actor === "Room" && key !== "secret",
  });
  pul.entity(Room, { name: "Room", system: site.system });
  const post = (path: string) => brief(site.post(`/entities/${path}`, [], by("ann")));
  const keys = {
    "a": "a",
    "a%2Fb": "a/b",
    "a/b%20c": ["a", "b c"],
    "%2541": "%41",
    "entities/x/y": ["entities", "x", "y"],
  };
  for (const [path, key] of Object.entries(keys)) {
    assert.equal(await post(`Room/${path}/about`), `200 ${JSON.stringify([key, { id: "ann" }])}`);
  }
  assert.equal(await post("Room/%73ecret/about"), "403 forbidden");
  const hidden = [
    "a/say",
    "a/state",
    "a/$changes",
    "a/$methods",
    "about",
    "%ff/about",
    `${"x".repeat(1_100)}/about`,
  ];
  for (const path of hidden) assert.equal(await post(`Room/${path}`), "404 actor-not-found");
  assert.match(await brief(fetch(`${site.url}/entities/Room/a/about`, by("ann"))), /^405/);
  for (const [name, method] of [["Room", "onIdle"], ["*", "say"]] as const) {
    assert.throws(() => gateway({ entities: { [name]: [method] } }), TypeError);
  }
});

test("gateway: streams of entities are events, and resume only for the same key", async () => {
  const entities = { Room: ["lines", "$changes"] };
  await using site = await startSite({ entities, resumable: { Room: ["lines"] } });
  await pul.entity(Room, { name: "Room", system: site.system }).at("a").say("hi");
  const [, id] = /id: (\w+):/.exec(await (await site.post("/entities/Room/a/lines")).text())!;
  const resume = (key: string) =>
    brief(
      site.post(`/entities/Room/${key}/lines`, [], { headers: { "last-event-id": `${id}:0` } }),
    );
  assert.match(await resume("b"), /stream-expired/);
  assert.match(await resume("a"), /"hi"/);
  let text = "";
  for await (const bytes of (await fetch(`${site.url}/entities/Room/a/$changes`)).body!) {
    if ((text += new TextDecoder().decode(bytes)).includes("}")) break;
  }
  assert.match(text, /data: {"lines":\["hi"\]}/);
});

test("gateway: a reader of changes beyond the host's limit gets 429", async () => {
  const limits = { runningCalls: 2 };
  await using site = await startSite({ entities: { Room: ["$changes"] } }, "node port", { limits });
  await using changes = await pul.entity(Room, { name: "Room", system: site.system }).at("a")
    .$changes();
  await changes.next();
  changes.next().catch(() => {});
  await eventually(async () => {
    const response = await fetch(`${site.url}/entities/Room/b/$changes`);
    await response.body?.cancel();
    return response.status === 429;
  });
});

for (const transport of ["websocket", "http"] as const) {
  test(`client by ${transport}: follows an entity through sleep, a cut and a change of gateway`, async () => {
    const entities = { Room: ["say", "$changes"] };
    await using first = await startSite({ entities });
    await using second = await startSite({ entities }, "node port", { seeds: [first.addr] });
    const Rooms = pul.entity(Room, { name: "Room", system: second.system, idleMs: 10 });
    await using relay = await startRelay(first.addr);
    await using cluster = await connect([relay.url, second.url], { transport });
    const room = cluster.entity<typeof Rooms>("Room").at(["a", "b/c"]);
    sleeps = 0;
    assert.equal(await room.say("first"), 1);
    const changes = room.$changes();
    assert.deepEqual((await changes.next()).value?.lines, ["first"]);
    for (
      const event of [
        () => eventually(() => sleeps),
        () => relay.cut(),
        () => first.system.shutdown(),
      ]
    ) {
      await event();
      const count = await Rooms.at(["a", "b/c"]).say("more");
      await eventually(async () => (await changes.next()).value?.lines.length === count);
    }
    await cluster.close();
    await assert.rejects(changes.next(), { kind: "shutdown" });
  });
}

test("gateway: entities are found when the app is mounted below /entities", async () => {
  await using system = await pul.actorSystem({ storage: "memory" });
  pul.entity(Room, { name: "Room", system });
  const app = new Hono().route("/entities", gateway({ system, entities: { Room: ["say"] } }));
  const response = await app.request("/entities/entities/Room/a/say", {
    method: "POST",
    body: '["hi"]',
  });
  assert.equal(await response.json(), 1);
});

test("gateway: a shutdown ends subscriptions as unavailable, and logs no failure", async () => {
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
  const exposed = { entities: { Room: ["$changes"] }, topics: { news: ["read" as const] } };
  await using site = await startSite(exposed, "node port", { logger });
  pul.entity(Room, { name: "Room", system: site.system });
  await using cluster = await connect(site.url, { reconnectMs: 1 });
  const changes = cluster.entity<typeof Room>("Room").at("a").$changes();
  await changes.next();
  const paths = ["/entities/Room/a/$changes", "/topics/news"];
  const responses = await Promise.all(paths.map((path) => fetch(site.url + path)));
  const texts = Promise.all(responses.map((response) => response.text()));
  await site.system.shutdown();
  for (const text of await texts) assert.match(text, /"shutdown".*the service is unavailable/);
  await assert.rejects(changes.next());
  assert.deepEqual(warnings, []);
}, { tier: "timed" });

class Log {
  lines = pul.storedList<string>();
  async *follow(): AsyncGenerator<string> {
    yield "welcome";
    yield* this.lines.follow(0);
  }
}

for (const event of ["a node joins", "another node leaves", "the gateway's node leaves"]) {
  test(`gateway: the followers of a list are told of a move, and nothing is logged: ${event}`, async () => {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
    await using site = await startSite({ entities: { Log: ["follow"] } }, "node port", { logger });
    await using other = await pul.actorSystem({
      storage: "memory",
      addr: "127.0.0.1:0",
      seeds: [site.addr],
      logger,
    });
    const host = (system: pul.ActorSystem) =>
      pul.entity(Log, { name: "Log", system, readOnly: ["follow"] });
    host(event === "another node leaves" ? other : site.system);
    await using cluster = await connect(site.url, { reconnectMs: 1 });
    const errors: pul.PulsingError[] = [];
    for (let key = 0; key < 24; key++) {
      const lines = cluster.entity<typeof Log>("Log").at(`${key}`).follow();
      await lines.next();
      lines.next().catch((error) => errors.push(error));
    }
    if (event === "a node joins") host(other);
    else await (event === "another node leaves" ? other : site.system).shutdown();
    await eventually(() => errors.length >= (event === "a node joins" ? 1 : 24));
    for (const { message, retryable } of errors) {
      assert.match(message, /has moved/);
      assert.ok(retryable);
    }
    assert.deepEqual(warnings.filter((one) => !one.includes("was blocked")), []);
  });
}

test("gateway: a stream that calls a stopped actor has failed, and has not moved", async () => {
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (message: string) => void warnings.push(message) };
  await using system = await pul.actorSystem({ logger, storage: "memory" });
  const stopped = await system.spawn({ receive: () => {} }, { name: "stopped" });
  await system.stop("stopped");
  class Relay {
    async *follow(): AsyncGenerator<unknown> {
      yield "welcome";
      yield await stopped.ask("next");
    }
  }
  pul.entity(Relay, { name: "Relay", system });
  const app = gateway({ system, entities: { Relay: ["follow"] } });
  const response = await app.request("/entities/Relay/a/follow", { method: "POST", body: "[]" });
  assert.match(await response.text(), /"actor-stopped".*it failed on the server/);
  assert.ok(warnings.includes("the request of a client failed"));
});
