/** What a chat does when its storage is slow or down, or a run does not end as usual. */

import assert from "node:assert/strict";
import * as ai from "ai";
import * as pul from "../../../mod.ts";
import { durable } from "../../../lib/ai/mod.ts";
import { SimulatedStorage, type Tamper } from "../../entity/check/simulated_storage.ts";
import { test } from "../../harness.ts";
import { Draws } from "../../robustness/simulation/draws.ts";
import { never, pause } from "../../workflow/rig.ts";
import { agent, inputSchema, linesOf, photo, promptOf, question, Site } from "./site.ts";

/** A backend whose requests take up to 10 ms, and its storage of the messages. */
function slowBackend(tamper?: Tamper) {
  const draws = new Draws(1, "chat");
  const messages = new SimulatedStorage(draws, 5, tamper);
  const backend: pul.EntityBackend = (opening) =>
    (opening.name === "chat-c" ? messages : new SimulatedStorage(draws, 5)).backend(opening);
  return { backend, messages };
}

test("an answer is saved, and the next one is awaited, through a long outage", async () => {
  const { backend, messages } = slowBackend();
  await using site = await Site.start(agent({ a: [() => pause(3_000), "late"] }), { backend });
  await site.post(question("a"));
  const next = site.chat.at("ann", "1").send("b").catch(String);
  await site.cluster.advance(1_000);
  messages.outage.until = Infinity;
  await site.cluster.advance(90_000);
  messages.outage.until = 0;
  await site.cluster.advance(60_000);
  assert.deepEqual(await site.lines(), ["a", "late", "b", "re b"]);
  assert.equal(Object(await next).role, "assistant");
});

test("a replay waits for its files through an outage of the messages", async () => {
  const { backend, messages } = slowBackend();
  const pay = ai.tool({ inputSchema, needsApproval: true, execute: () => "paid" });
  const answer = agent({ a: [["pay"]] }, { pay });
  await using site = await Site.start(answer, { backend, idleMs: 100 });
  await site.post({ ...question("a"), parts: [photo(), ...question("a").parts] });
  const [approval] = await site.handle.approvals();
  const runId = ["ann", "1", (await site.get("/1"))[1].id];
  await site.cluster.advance(5_000); // the run is unloaded
  messages.outage.until = Infinity;
  await site.chat.workflow.at(runId).send(`approval:${approval!.id}`, true);
  await site.cluster.advance(90_000);
  assert.equal(answer.requests.length, 1);
  messages.outage.until = 0;
  await site.chat.workflow.at(runId).result();
  assert.equal(promptOf(answer.requests[1]!)[0], "file");
});

test("a response has no text of the storage's errors", async () => {
  const refusal = new pul.PulsingRuntimeError("secret", { kind: "limit-exceeded" });
  const { backend } = slowBackend(() => ({ commit: () => Promise.reject(refusal) }));
  await using site = await Site.start(agent(), { backend });
  const response = await site.post(question("a"));
  assert.equal(response.status, 413);
  assert.doesNotMatch(await response.text(), /secret/);
});

test("with keepMs 0 the page still gets each answer and each error", async () => {
  const refuse = () => Promise.reject(new pul.PulsingBusinessError("quota", "No tokens left"));
  const { backend } = slowBackend();
  await using site = await Site.start(agent({ b: [refuse] }), { backend, keepMs: 0 });
  const page = await site.open();
  await page.sendMessage({ text: "a" });
  assert.deepEqual(page.lines, ["a", "re a"]);
  await page.sendMessage({ text: "b" });
  assert.match(`${page.error}`, /No tokens left/);
});

test("an edit is answered soon after a run that has ended without saving", async () => {
  await using site = await Site.start(async (run, given) => {
    if (given.body.isStuck) await run.step("search", never);
    return agent()(run, given);
  });
  await site.post(question("a"), { isStuck: true });
  await site.cluster.advance(5_000);
  const start = site.cluster.now();
  assert.match(await (await site.post(question("a", "b"))).text(), /text-delta/);
  assert.ok(site.cluster.now() - start < 200);
});

test("a chat logs once that it cannot delete a run, and deletes it later", async () => {
  const draws = new Draws(1, "chat");
  const runs = new SimulatedStorage(draws, 5);
  const backend: pul.EntityBackend = (opening) =>
    (opening.name.startsWith("chat") ? new SimulatedStorage(draws, 5) : runs).backend(opening);
  await using site = await Site.start(agent(), { backend });
  const { id } = await site.handle.send("a");
  await site.cluster.advance(5_000);
  runs.outage.until = Infinity;
  const deleted = site.handle.$delete();
  await site.cluster.advance(120_000);
  assert.equal(site.warnings.filter((one) => one.includes("deleting the run")).length, 1);
  runs.outage.until = 0;
  await site.cluster.advance(60_000);
  await deleted;
  assert.equal((await site.chat.workflow.at(["ann", "1", id]).status()).state, "not-started");
});

test("a run that cannot be deleted yet does not hold up its chat", async () => {
  await using site = await Site.start(async (run, given) => {
    if (given.body.hasChild) await run.child("child", pul.workflow("late"));
    return agent()(run, given);
  });
  await site.post(question("a"), { hasChild: true });
  await site.cluster.advance(1_000);
  await site.chat.workflow.at(["ann", "1", (await site.get("/1"))[1].id]).cancel({ force: true });
  const start = site.cluster.now();
  await (await site.post(question("a", "b"))).text();
  assert.deepEqual(linesOf([await site.chat.at("ann", "1").send("c")]), ["re c"]);
  assert.ok(site.cluster.now() - start < 1_000);
  pul.workflow("late", () => {}, { system: site.cluster.at(0).system });
  await site.cluster.advance(60_000);
  assert.deepEqual(await site.runStates(), ["done", "done"]);
});

test("the run of a sub-agent goes with its chat, and with the run of its answer", async () => {
  const researcher = pul.workflow("researcher");
  await using site = await Site.start(async (run, given) => {
    await run.child("research", researcher);
    return agent()(run, given);
  }, { keepMs: 600_000 });
  const { system } = site.cluster.at(0);
  pul.workflow("researcher", () => {}, { system });
  const chatsOfRuns = () => Array.fromAsync(researcher.list({ system }), ({ id }) => id[1]);
  for (const id of ["1", "2"]) await site.chat.at("ann", id).send("a");
  await site.handle.$delete();
  assert.deepEqual(await chatsOfRuns(), ["2"]);
  await site.cluster.advance(610_000);
  assert.deepEqual(await chatsOfRuns(), []);
});

test("a stop ends the stream of a paused answer", async () => {
  const lines = { a: [["hang"] as [string]] };
  const hang = ai.tool({ inputSchema, execute: (): Promise<string> => never() });
  await using site = await Site.start(agent(lines, { hang }));
  await site.post(question("a"));
  await site.cluster.advance(1_000);
  await site.restart(agent(lines));
  const page = await site.open();
  void page.resumeStream();
  await site.cluster.advance(1_000);
  await site.chat.at("ann", "1").stop();
  await site.cluster.advance(6_000);
  assert.equal(page.status, "ready");
  assert.deepEqual(page.lines, ["a", "hang output-error"]);
});

test("a bigint in a tool's output does not fail the later answers", async () => {
  const count = ai.tool({ inputSchema, execute: () => ({ rows: 7n }) });
  await using site = await Site.start(agent({ a: [["count"]] }, { count }));
  await (await site.post(question("a"))).text();
  assert.deepEqual(linesOf([await site.chat.at("ann", "1").send("b")]), ["re b"]);
});

test("a field that cannot be stored gets 400, and changes nothing", async () => {
  await using site = await Site.start(agent());
  const response = await site.post({ ...question("a"), metadata: JSON.parse('{"__proto__":1}') });
  assert.equal(response.status, 400);
  assert.match(await response.text(), /__proto__/);
  assert.deepEqual(await site.lines(), []);
});

test("a message stops no answer whose child still works beside an approval", async () => {
  const { model } = agent({ a: [["mail"], ["ask"]] });
  await using site = await Site.start((run, { messages }) => {
    const tools = {
      mail: ai.tool({ inputSchema, needsApproval: true, execute: () => "sent" }),
      ask: ai.tool({ inputSchema, execute: () => run.child("ask", pul.workflow("slow")) }),
    };
    return ai.streamText({ ...durable(run, { model, tools, inWorkflow: ["ask"] }), messages });
  });
  const { system } = site.cluster.at(0);
  pul.workflow("slow", (run) => run.step("work", () => pause(9_000)), { system });
  await site.post(question("a"));
  await site.chat.at("ann", "1").send("b");
  assert.equal((await site.lines())[1], "mail output-error|ask output-available");
});

const MAILING = { a: [["mail"] as [string]], slow: [() => pause(30_000), "late"] };
const MAIL = { mail: ai.tool({ inputSchema, needsApproval: true, execute: () => "sent" }) };

test("a reload does not ask again for the approval of an answer that is paused", async () => {
  await using site = await Site.start(agent(MAILING, MAIL));
  const first = await site.open();
  await first.sendMessage({ text: "a" });
  await site.restart(agent(MAILING));
  await first.decide(true);
  await site.cluster.advance(1_000);
  const reloaded = await site.open();
  void reloaded.resumeStream();
  await site.cluster.advance(1_000);
  assert.deepEqual(first.lines, ["a", "mail approval-responded"]);
  assert.deepEqual(reloaded.lines, ["a", "mail input-available"]);
});

for (const isApproved of [true, false]) {
  test(`a reload does not ask again while the answer lacks a slot (${isApproved})`, async () => {
    await using site = await Site.start(agent(MAILING, MAIL), { concurrency: { total: 1 } });
    const first = await site.open();
    await first.sendMessage({ text: "a" });
    await site.post(question("slow"), { user: "bob" });
    await site.cluster.advance(5_000);
    await first.decide(isApproved);
    await site.cluster.advance(1_000);
    const reloaded = await site.open();
    void reloaded.resumeStream();
    await site.cluster.advance(1_000);
    assert.deepEqual(reloaded.lines, ["a", "mail input-available"]);
    await site.cluster.advance(40_000);
    assert.equal(reloaded.status, "ready");
    assert.match(reloaded.lines[1]!, isApproved ? /^mail output-available/ : /^mail output-denied/);
    assert.deepEqual(reloaded.lastMessage, first.lastMessage);
  });
}

test("a chat goes on after an answer has failed with an error like that of an outage", async () => {
  const error = new pul.PulsingRuntimeError(`x${"😀".repeat(600)}`, { kind: "timeout" });
  await using site = await Site.start((_, { messages }) =>
    messages[1] ? "fine" : Promise.reject(error)
  );
  await assert.rejects(site.handle.send("a"));
  assert.deepEqual(linesOf([await site.handle.send("b")]), ["fine"]);
});

test("an allowFileUrl that hangs does not hold up its chat for good", async () => {
  await using site = await Site.start(agent(), { allowFileUrl: never });
  const files = [{ ...photo(), url: "https://files.invalid/a" }];
  const refused = assert.rejects(site.handle.send("a", { files }), /allowFileUrl/);
  await site.cluster.advance(11_000);
  await refused;
  assert.deepEqual(await site.lines(), []);
});
