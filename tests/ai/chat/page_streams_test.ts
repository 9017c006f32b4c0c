/** What a page of `openChat` does with its own answers, on a network that fails. */

import assert from "node:assert/strict";
import * as ai from "ai";
import * as pul from "../../../mod.ts";
import { test } from "../../harness.ts";
import { never, pause } from "../../workflow/rig.ts";
import { agent, inputSchema, promptOf, question, Site } from "./site.ts";
import { Browser } from "./tab.ts";

const wait = () => pause(1_000);
const lost = () => Promise.reject(new TypeError("Failed to fetch"));
const note = ai.tool({
  inputSchema,
  async execute(_, options) {
    await Object(options).emit({ type: "data-toast", data: "noted", transient: true });
    await wait();
    return "ok";
  },
});
const pay = ai.tool({ inputSchema, needsApproval: true, execute: () => "paid" });
const where = ai.tool({ inputSchema, outputSchema: ai.jsonSchema({}) });

for (const how of ["reset", "end", "silence"] as const) {
  test(`a stream is continued after a ${how}, with no text and no transient data twice`, async () => {
    const answer = agent({ a: ["one ", wait, "two", ["note"]] }, { note });
    await using browser = new Browser(await Site.start(answer));
    for (const cutAtMs of [500, 1_500]) {
      const data: unknown[] = [];
      const tab = await browser.open({ id: `${cutAtMs}`, onData: (part) => data.push(part) });
      await tab.send("a", cutAtMs);
      tab.cut(how);
      await browser.advance(how === "silence" ? 14_000 : 3_000);
      assert.deepEqual(tab.lines, ["a", "one |two|note output-available|ok"]);
      assert.deepEqual(data, [{ type: "data-toast", data: "noted", transient: true }]);
      assert.deepEqual([tab.chat.status, tab.state.error], ["ready", undefined]);
    }
    assert.equal(answer.requests.length, 4);
  });
}

test("a question, an edit and a regeneration whose responses are lost count once", async () => {
  const answer = agent();
  await using browser = new Browser(await Site.start(answer));
  const tab = await browser.open();
  let count = 0;
  tab.gate = async ({ method }, send) => {
    const response = await send();
    return method === "POST" && ++count % 2 === 1 ? await lost() : response;
  };
  await tab.send("a", 1_000);
  void tab.chat.sendMessage({ text: "b", messageId: tab.chat.messages[0]!.id });
  await browser.advance(1_000);
  void tab.chat.regenerate();
  await browser.advance(1_000);
  assert.deepEqual(answer.requests.map(promptOf), [["a"], ["b"], ["b"]]);
  assert.deepEqual([tab.lines, count], [["b", "re b"], 6]);
});

test("a page says that it is offline, and delivers its question later", async () => {
  await using browser = new Browser(await Site.start(agent()));
  const tab = await browser.open();
  const { gate } = tab;
  tab.gate = () => Promise.resolve(new Response("<h1>Bad Gateway</h1>", { status: 502 }));
  tab.cut("reset");
  await tab.send("a", 20_000);
  assert.deepEqual([tab.state.isOffline, tab.chat.status], [true, "submitted"]);
  tab.gate = gate;
  await browser.advance(6_000);
  assert.deepEqual([tab.state.isOffline, tab.lines], [false, ["a", "re a"]]);
});

test("questions that are sent offline arrive in their order, also after a disconnect", async () => {
  await using browser = new Browser(await Site.start(agent()));
  const tab = await browser.open();
  const { gate } = tab;
  tab.gate = lost;
  await tab.send("a", 4_000);
  await tab.send("b", 50);
  tab.disconnect();
  tab.gate = gate;
  await browser.advance(6_000);
  assert.deepEqual(await browser.site.lines(), ["a", "re a", "b", "re b"]);
});

test("a regeneration is delivered even if the page disconnects in the same task", async () => {
  const answer = agent();
  await using browser = new Browser(await Site.start(answer));
  const tab = await browser.open();
  await tab.send("a");
  void tab.chat.regenerate();
  tab.disconnect();
  await browser.advance(500);
  assert.equal(answer.requests.length, 2);
});

test("an answer goes on in the page after a crash of its node", async () => {
  await using browser = new Browser(await Site.start(agent({ a: ["one ", wait, "two"] })));
  const tab = await browser.open();
  await tab.send("a");
  await browser.site.restart();
  tab.cut("reset");
  await browser.advance(3_000);
  assert.deepEqual(tab.lines, ["a", "one |two"]);
});

test("stop ends the answer on the server, keeps its text, and does not read it again", async () => {
  await using browser = new Browser(await Site.start(agent({ a: ["one", never] })));
  const tab = await browser.open();
  await tab.send("a");
  void tab.chat.stop();
  await browser.advance(1_000);
  assert.deepEqual([tab.lines, tab.chat.status], [["a", "one"], "ready"]);
  assert.deepEqual(await browser.site.runStates(), ["cancelled"]);
  assert.equal(tab.postCount, 1);
});

test("a stop that overtakes its question counts, and leaves a later question alone", async () => {
  const answer = agent();
  await using browser = new Browser(await Site.start(answer));
  const tab = await browser.open();
  const { gate } = tab;
  const upload = Promise.withResolvers<void>();
  tab.gate = ({ method }, send) => method === "POST" ? upload.promise.then(send) : send();
  await tab.send("a");
  void tab.chat.stop();
  await browser.advance(500);
  assert.deepEqual([tab.lines, tab.chat.status], [["a"], "ready"]);
  upload.resolve();
  tab.gate = gate;
  await browser.advance(500);
  await tab.send("b");
  assert.deepEqual(tab.lines, ["a", "", "b", "re b"]);
  assert.equal(answer.requests.length, 1);
});

test("a stop that names very many answers reaches the newest", async () => {
  await using browser = new Browser(await Site.start(agent({ a: ["one", never] })));
  const tab = await browser.open();
  await tab.send("a");
  const ids = [...Array(40).keys(), tab.chat.lastMessage!.id];
  await browser.site.fetch(`/1/stream?answer=${ids.join("&answer=")}`, { method: "DELETE" });
  assert.deepEqual(await browser.site.runStates(), ["cancelled"]);
});

test("a stop whose question never arrives leaves nothing stored", async () => {
  await using site = await Site.start(agent());
  await site.fetch("/1/stream?answer=x", { method: "DELETE" });
  const conversations = pul.entity("chat-c");
  const keys = () => Array.fromAsync(conversations.keys({ system: site.cluster.at(0).system }));
  assert.equal((await keys()).length, 1);
  await site.cluster.skip(301_000);
  await site.cluster.advance(3_000);
  assert.deepEqual(await keys(), []);
});

test("a question that is sent just before a disconnect is delivered, and then nothing stays open", async () => {
  await using browser = new Browser(await Site.start(agent({ a: [wait, "late"] })));
  const tab = await browser.open();
  void tab.chat.sendMessage({ text: "a" });
  tab.disconnect();
  await browser.advance(500);
  tab.disconnect = tab.chat.connect();
  await browser.advance(200);
  tab.disconnect();
  await browser.advance(200);
  assert.equal(tab.connectionCount, 0);
  await browser.advance(1_000);
  assert.deepEqual(await browser.site.lines(), ["a", "late"]);
});

test("a question that is sent during an answer gets its own answer", async () => {
  await using browser = new Browser(await Site.start(agent({ a: ["one ", wait, "two"] })));
  const tab = await browser.open();
  await tab.send("a");
  await tab.send("b", 200);
  const reloaded = await browser.open();
  assert.deepEqual(reloaded.lines, ["a", "one ", "b", ""]);
  await browser.advance(1_500);
  for (const { lines } of [tab, reloaded]) assert.deepEqual(lines, ["a", "one |two", "b", "re b"]);
});

test("each decision is sent at once, and a page that waits for one posts nothing more", async () => {
  await using browser = new Browser(await Site.start(agent({ a: [["pay"], ["pay"]] }, { pay })));
  const tab = await browser.open();
  await tab.send("a", 7_000);
  assert.equal(tab.postCount, 1);
  const [first, second] = tab.asked;
  void tab.chat.addToolApprovalResponse({ id: first!, approved: true });
  await browser.advance(500);
  assert.deepEqual((await browser.open()).asked, [second]);
  void tab.chat.addToolApprovalResponse({ id: second!, approved: false });
  await browser.advance(500);
  assert.match(tab.lines[1]!, /^pay output-available\|pay output-denied\|/);
});

test("a decision is sent during a stream", async () => {
  const slow = ai.tool({ inputSchema, execute: () => pause(60_000) });
  const answer = agent({ a: [["pay"], ["slow"]] }, { pay, slow });
  await using browser = new Browser(await Site.start(answer));
  const tab = await browser.open();
  await tab.send("a");
  assert.equal(tab.chat.status, "streaming");
  void tab.chat.addToolApprovalResponse({ id: tab.asked[0]!, approved: true });
  await browser.advance(500);
  assert.deepEqual((await browser.open()).asked, []);
});

test("a tab that is reloaded during an answer runs the tools of the queued one too", async () => {
  const answer = agent({ a: [wait, "late"], b: [["where"]] }, { where });
  await using browser = new Browser(await Site.start(answer));
  const closed = await browser.open();
  for (const text of ["a", "b"]) await closed.send(text, 200);
  closed.disconnect();
  const calls: unknown[] = [];
  await browser.open({ onToolCall: ({ toolCall }) => void calls.push(toolCall.toolName) });
  await browser.advance(1_500);
  assert.deepEqual(calls, ["where"]);
});

test("a tool of the page runs once in the tab that asked, or in one that loads meanwhile", async () => {
  await using browser = new Browser(
    await Site.start(agent({ a: [["where"], ["where"]] }, { where })),
  );
  const calls: string[] = [];
  const ids: string[] = [];
  const open = (name: string) =>
    browser.open({
      onToolCall({ toolCall }) {
        calls.push(name);
        ids.push(toolCall.toolCallId);
      },
    });
  const asker = await open("asker");
  const follower = await open("follower");
  await asker.send("a");
  void asker.chat.addToolOutput({ tool: "where", toolCallId: ids[0]!, output: "here" });
  await browser.advance(500);
  await open("late");
  assert.deepEqual(calls, ["asker", "asker", "late"]);
  void follower.chat.addToolOutput({ tool: "where", toolCallId: ids[1]!, output: "there" });
  await browser.advance(500);
  for (const { lines } of browser.tabs) assert.match(lines[1]!, /here.*there/);
});

test("a refused question stays in the page with its error, and can be sent again", async () => {
  await using browser = new Browser(await Site.start(agent()));
  const tab = await browser.open();
  const { gate } = tab;
  const refusal = () => Promise.resolve(new Response("Slow down", { status: 429 }));
  tab.gate = ({ method }, send) => method === "POST" ? refusal() : send();
  await tab.send("a");
  assert.deepEqual([tab.lines, tab.chat.error?.message], [["a"], "Slow down"]);
  assert.equal(tab.state.error?.status, 429);
  tab.gate = gate;
  void tab.chat.regenerate();
  await browser.advance(500);
  assert.deepEqual([tab.lines, tab.state.error], [["a", "re a"], undefined]);
});

test("a 401 while reconnecting is an error, until the user has signed in again", async () => {
  const answer = agent({ a: ["one ", () => pause(20_000), "two"] });
  await using browser = new Browser(await Site.start(answer));
  const tab = await browser.open();
  await tab.send("a");
  tab.user = "";
  tab.cut("reset");
  await browser.advance(1_000);
  assert.deepEqual([tab.chat.status, tab.state.error?.status], ["error", 401]);
  tab.user = "ann";
  await browser.advance(11_000);
  assert.deepEqual([tab.chat.status, tab.state.error], ["streaming", undefined]);
  await browser.advance(9_000);
  assert.deepEqual(tab.lines, ["a", "one |two"]);
});

test("a page of HTML in place of the routes is an error that names the URL", async () => {
  await using browser = new Browser(await Site.start(agent()));
  const fetch = () => Promise.resolve(new Response("<!doctype html>"));
  const tab = await browser.open({ fetch });
  assert.match(`${tab.chat.error?.message}`, /"http:\/\/chat.invalid\/api\/chat\/1\/\w+" gives/);
});

test("the options headers and body reach the server with each attempt", async () => {
  const bodies: unknown[] = [];
  const site = await Site.start((_, { body }) => `${bodies.push(body)}`);
  await using browser = new Browser(site);
  let count = 0;
  const tab = await browser.open({ headers: () => ({ token: `${++count}` }), body: { a: 1 } });
  const tokens = new Set<unknown>();
  tab.gate = ({ headers }, send) => tokens.add(headers.get("token")).size === 1 ? lost() : send();
  void tab.chat.sendMessage({ text: "a" }, { body: { b: 2 } });
  await browser.advance(1_000);
  assert.deepEqual(bodies, [{ a: 1, b: 2 }]);
});

test("a page asks in a browser that has neither toHex nor Buffer", async () => {
  await using browser = new Browser(await Site.start(agent()));
  const tab = await browser.open();
  const lacking = [[Uint8Array.prototype, "toHex"], [globalThis, "Buffer"]] as const;
  const restorers = lacking.map(([owner, name]) => {
    const property = Object.getOwnPropertyDescriptor(owner, name);
    Reflect.deleteProperty(owner, name);
    return () => property && Object.defineProperty(owner, name, property);
  });
  void tab.chat.sendMessage(question("a"));
  for (const restore of restorers) restore();
  await browser.advance(500);
  assert.deepEqual(tab.lines, ["a", "re a"]);
});
