/** How many calls of entities a chat makes, and that it is told what it would otherwise poll. */

import assert from "node:assert/strict";
import * as ai from "ai";
import * as pul from "../../../mod.ts";
import { chat } from "../../../lib/ai/mod.ts";
import { SimulatedStorage } from "../../entity/check/simulated_storage.ts";
import { test } from "../../harness.ts";
import { Draws } from "../../robustness/simulation/draws.ts";
import { pause } from "../../workflow/rig.ts";
import { agent, inputSchema, question, Site } from "./site.ts";
import { post } from "./storage_rules.ts";

const LINES = { slow: ["one", () => pause(25_000), "two"], pay: [["pay"] as [string]] };
const TOOLS = { pay: ai.tool({ inputSchema, needsApproval: true, execute: () => "paid" }) };
const ENTITIES = ["chat-c", "chats-c", "workflow-c"];

/** A backend whose requests take up to 10 ms. */
const distant: pul.EntityBackend = (opening) =>
  new SimulatedStorage(new Draws(1, opening.name), 5).backend(opening);

async function sleeping(run: pul.WorkflowContext): Promise<string> {
  await run.sleep("long", { afterMs: 60_000 });
  return "late";
}

/** Returns a list that gets the method of each call that an entity of the chat handles. */
function recordCalls(site: Site): string[] {
  const calls: string[] = [];
  site.cluster.at(0).system.use(({ direction, className = "", method = "" }, next) => {
    const isOfHost = method === "watch"; // a reader of `$changes` renews its wait every 5 s
    if (direction === "incoming" && ENTITIES.includes(className) && !isOfHost) calls.push(method);
    return next();
  });
  return calls;
}

test("a message takes at most 8 calls of entities, however long its answer takes", async () => {
  await using site = await Site.start(agent(LINES), { backend: distant });
  const calls = recordCalls(site);
  for (const text of ["first", "slow", "last"]) {
    calls.length = 0;
    assert.match(await (await site.post(question(text))).text(), /"finishReason":"stop"/);
    await site.cluster.advance(120_000);
    assert.ok(calls.includes("start") && calls.length <= 8, `${text}: ${calls}`);
  }
});

test("a queued request makes no call, and its answer begins when the earlier one ends", async () => {
  await using site = await Site.start(agent(LINES));
  const began = site.cluster.now();
  await site.post(question("slow"));
  const queued = (await site.post(question("next"))).text();
  await site.cluster.advance(100);
  const calls = recordCalls(site);
  await site.cluster.advance(9_000);
  assert.deepEqual(calls, []);
  await site.cluster.advance(15_000);
  assert.deepEqual(calls, ["advance", "status", "advance", "status"], "only the safety timer");
  assert.match(await queued, /"delta":"next"/);
  assert.ok(site.cluster.now() - began < 25_200);
});

test("a queued answer begins at once when the earlier one fails or asks its user", async () => {
  for (const outcome of ["fail", "pay"]) {
    await using site = await Site.start(async (run, given) => {
      if (given.body.outcome) await run.step("search", () => pause(2_500));
      if (given.body.outcome === "fail") throw new Error("failed before it saves");
      return agent(LINES, TOOLS)(run, given);
    }, { idleMs: 100 });
    const began = site.cluster.now();
    await site.post(question("pay"), { outcome });
    assert.match(await (await site.post(question("next"))).text(), /"delta":"next"/);
    assert.ok(site.cluster.now() - began < 2_700, outcome);
  }
});

test("no watcher outlives its conversation", async () => {
  await using site = await Site.start(sleeping);
  for (const text of ["first", "queued"]) await (await site.post(question(text))).body?.cancel();
  await pul.entity("chat-c").at(["ann", "1"], { system: site.cluster.at(0).system }).$delete();
  const calls = recordCalls(site);
  await site.cluster.advance(90_000);
  assert.deepEqual(calls.filter((method) => method === "advance"), []);
});

test("a watcher lasts as long as an answer is queued", async () => {
  await using site = await Site.start(async (run, { body }) => {
    if (!body.fails) return "next";
    await run.sleep("long", { afterMs: 45_000 });
    throw new Error("failed before it saves");
  });
  const began = site.cluster.now();
  await site.post(question("first"), { fails: true });
  assert.match(await (await site.post(question("queued"))).text(), /"delta":"next"/);
  assert.equal(Math.round((site.cluster.now() - began) / 500), 90);
});

test("a shutdown ends a queued request, and leaves no timer of its watcher", async () => {
  await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  const chats = chat("c", sleeping, { system, backend: "memory" });
  await (await post(chats, question("first"))).body?.cancel();
  const queued = (await post(chats, question("queued"))).text().catch(String);
  await chats.at("ann", "1").messages();
  await system.shutdown();
  assert.match(await queued, /shuts down/);
});

test("a stream learns without a poll that its run waits for an approval", async () => {
  await using site = await Site.start(agent(LINES, TOOLS));
  const calls = recordCalls(site);
  assert.match(await (await site.post(question("pay"))).text(), /"finishReason":"tool-calls"/);
  assert.ok(!calls.includes("status"), `${calls}`);
});

test("a chat is in its user's list as soon as its first response has begun", async () => {
  await using site = await Site.start(agent(LINES), { backend: distant });
  for (let count = 1; count <= 10; count++) {
    await site.post(question("slow"), { id: `${count}` });
    assert.equal((await site.get(""))[0].id, `${count}`);
  }
});

test("a question is answered and listed although its run and its row failed at first", async () => {
  await using site = await Site.start(agent());
  const outage = site.cluster.at(0).system.use(({ method }, next) => {
    if (method !== "start" && method !== "put") return next();
    throw new pul.PulsingRuntimeError("Cannot store", { kind: "storage-failed", retryable: true });
  });
  const response = await site.post(question("a"));
  assert.deepEqual(await site.runStates(), []);
  outage[Symbol.dispose]();
  assert.match(await response.text(), /"delta":"a"/);
  assert.equal((await site.get("")).length, 1);
});

test("no run starts and no row is listed for a question that was not stored", async () => {
  const refusal = new pul.PulsingRuntimeError("too large", { kind: "limit-exceeded" });
  const tamper = () => ({ commit: () => Promise.reject(refusal) });
  const messages = new SimulatedStorage(new Draws(1, "messages"), 5, tamper);
  const backend: pul.EntityBackend = (opening) =>
    opening.name === "chat-c" ? messages.backend(opening) : distant(opening);
  await using site = await Site.start(agent(), { backend });
  const calls = recordCalls(site);
  assert.equal((await site.post(question("a"))).status, 413);
  await site.cluster.advance(5_000);
  assert.deepEqual(calls, ["submit"]);
});
