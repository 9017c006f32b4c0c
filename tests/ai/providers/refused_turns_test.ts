/** Chats in which a provider refuses each request that has a certain turn. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { createAnthropic } from "@ai-sdk/anthropic";
import { createOpenAI } from "@ai-sdk/openai";
import * as ai from "ai";
import { PulsingBusinessError } from "../../../mod.ts";
import { type ChatAnswer, type ChatOptions, durable } from "../../../lib/ai/mod.ts";
import { test } from "../../harness.ts";
import * as fc from "../../tools/properties.ts";
import { ROOT } from "../../tools/source_file.ts";
import { repetitions } from "../../tools/test_length.ts";
import { inputSchema, photo, question, reply, Site } from "../chat/site.ts";
import { APIS, App, PROVIDERS, TOOLS } from "./app.ts";
import { NO_CREDIT } from "./error_answers.ts";
import {
  filter,
  noUserAfterTool,
  OBJECT_INPUTS,
  POISON,
  refusal,
  type Rule,
  Shop,
  streamOf,
  window,
} from "./picky.ts";
import { calling, serve } from "./server.ts";

const NOTE = "[Left out]";
const NO_OUTPUT = "[The tool ran. Its result is left out]";
const LOGGED = "a model has refused the history of a chat, and gets less of it";

const FILTERED = "a filter has ended an answer";

/** A filter that answers with the status 200, and ends the answer before its first word. */
const SILENT: Rule = (all) => filter()(all) && filtered("");
const IN_STREAM: Rule = (all) => filter()(all) && errorInStream("data_inspection_failed");
/** A filter that names itself, so that no trial brings its turns back. */
const NAMED = filter(400, "content_filter");
const FILTERS = [filter(), SILENT, IN_STREAM];
/** Failures that say nothing of a request's content, but look like those of a filter. */
const UNKNOWN_OUTAGES: readonly Rule[] = [
  () => refusal(400, "Come back next month"),
  () => refusal(403),
  () => errorInStream("hiccup"),
  () => errorInStream("server_error"),
];

/** Anthropic's package turns this first event of each stream into a part of the type `custom`. */
const CLAUDE_START = { type: "message_start", message: { id: "m", usage: { input_tokens: 1 } } };
const CLAUDE_BLOCK = {
  type: "content_block_start",
  index: 0,
  content_block: { type: "text", text: "" },
};

const NOT_FOUND: Rule = () => refusal(404);
/** Failures that say nothing of a request's content. */
const OUTAGES: readonly Rule[] = [
  ...[401, 402, 408, 424, 429, 498, 499, 500, 503].map((status) => () => refusal(status)),
  () => refusal(400, "API key not valid. Please pass a valid API key."),
  () => refusal(400, "Your credit balance is too low to access the Anthropic API."),
  () => refusal(400, "You have reached your specified API usage limits."),
  () => refusal(400, "Incorrect API key provided: xa***."),
  NOT_FOUND,
  () => Response.json(NO_CREDIT.body, NO_CREDIT),
  () => assert.fail("the connection has broken"),
];

async function start(
  shop: Shop,
  options: ChatOptions = {},
  answer: ChatAnswer<ai.UIMessage, string> = shop.answerWith(durable),
) {
  const site = await Site.start(answer, { version: 1, ...options });
  /** Returns a "." for each answer, and an "X" for each failure. */
  async function ask(...texts: string[]): Promise<string> {
    let outcomes = "";
    for (const text of texts) outcomes += await site.handle.send(text).then(() => ".", () => "X");
    return outcomes;
  }
  async function askDuring(outage: Rule, text: string): Promise<void> {
    shop.rules.unshift(outage);
    assert.equal(await ask(text), "X");
    shop.rules.shift();
  }
  const logged = () => site.warnings.filter((one) => one === LOGGED).length;
  return Object.assign(site, { ask, askDuring, logged });
}

function errorInStream(type: string): Response {
  return streamOf({ error: { message: "No", type } });
}

function filtered(content: string): Response {
  return streamOf({ choices: [{ index: 0, delta: { content }, finish_reason: "content_filter" }] });
}

/** An answer of Claude, or its refusal if there is no text. */
function claudeStream(text: string): Response {
  return streamOf(
    CLAUDE_START,
    CLAUDE_BLOCK,
    { type: "content_block_delta", index: 0, delta: { type: "text_delta", text } },
    { type: "content_block_stop", index: 0 },
    {
      type: "message_delta",
      delta: { stop_reason: text ? "end_turn" : "refusal" },
      usage: { output_tokens: 0 },
    },
    { type: "message_stop" },
  );
}

function startClaude(respond: (body: string) => Response) {
  const send = (_: unknown, init?: RequestInit) => Promise.resolve(respond(`${init?.body}`));
  return startWith(createAnthropic({ apiKey: "unused", fetch: send as typeof fetch })("claude"));
}

/** Starts a chat with OpenAI's package, whose server streams `refused` for a poisoned request. */
function startOpenAi(refused: object[]) {
  const answer = [{ choices: [{ index: 0, delta: { content: "ok" }, finish_reason: "stop" }] }];
  const send = (_: unknown, init?: RequestInit) =>
    Promise.resolve(streamOf(...`${init?.body}`.includes(POISON) ? refused : answer));
  return startWith(createOpenAI({ apiKey: "unused", fetch: send as typeof fetch }).chat("gpt"));
}

function startWith(model: Exclude<ai.LanguageModel, string>) {
  const answer: ChatAnswer<ai.UIMessage, string> = (run, { messages }) =>
    ai.streamText({ ...durable(run, { model }), messages, maxOutputTokens: 9 });
  return start(new Shop(), {}, answer);
}

/** Answers with `generateText`, which throws if the model fails. */
function generating({ model, tools }: Shop) {
  return async (...[run, { messages }]: Parameters<ChatAnswer>): Promise<string> => {
    const settings = durable(run, { model, tools, steps: { model: { attempts: 1 } } });
    return (await ai.generateText({ ...settings, messages, stopWhen: ai.isStepCount(5) })).text;
  };
}

function refund(order: number): string {
  return `refund{"order":"${order}"}`;
}

test("a filtered question stays on the page, and costs later answers one request in all", async () => {
  for (const status of [400, 403, 422]) {
    const shop = new Shop(filter(status, "content_filter"));
    await using site = await start(shop);
    assert.equal(await site.ask("1", `2 ${POISON}`, "3"), ".X.");
    assert.equal(site.logged(), 1);
    await site.restart();
    await site.ask("4");
    assert.deepEqual([shop.lines, shop.refused.length], [["1", "ok", "3", "ok", "4"], 2]);
    assert.deepEqual([(await site.lines())[2], site.logged()], [`2 ${POISON}`, 1]);
  }
});

// Promise in chat_history.md: A turn that the provider refuses fails only its own answer
test("the tools of a refused turn stay known, and each later request begins alike", async () => {
  const shop = new Shop(filter());
  await using site = await start(shop);
  assert.equal(await site.ask("1 refund leak", "1 refund"), "X.");
  const calls = [refund(1), NO_OUTPUT, 'leak{"order":"1"}', NO_OUTPUT];
  assert.deepEqual(shop.lines, [NOTE, ...calls, NOTE, "1 refund"]);
  await site.ask("2");
  assert.deepEqual(shop.accepted.at(-1)!.slice(0, -2), shop.accepted.at(-2));
  assert.deepEqual(shop.runs, ["refund 1", "leak 1"]);
});

test("a refusal within a stream counts without a status", async () => {
  const shop = new Shop((all) => filter()(all) && errorInStream("invalid_request_error"));
  await using site = await start(shop);
  assert.equal(await site.ask("1", `2 ${POISON}`, "3"), ".X.");
  assert.deepEqual(shop.lines, ["1", "ok", "3"]);
});

test("a filter's error within a stream costs later answers one request in all", async () => {
  const shop = new Shop(IN_STREAM);
  await using site = await start(shop);
  assert.equal(await site.ask("1", `2 ${POISON}`, "3", "4"), ".X..");
  assert.deepEqual([shop.lines, shop.refused.length], [["1", "ok", "3", "ok", "4"], 1 + 1]);
});

test("an unknown error within a stream ends no chat, once its retries have failed", async () => {
  const shop = new Shop((all) => filter()(all) && errorInStream("nope"));
  await using site = await start(shop);
  assert.equal(await site.ask("1", `2 ${POISON}`, "3", "4"), ".X..");
  assert.deepEqual([shop.lines, shop.refused.length], [["1", "ok", "3", "ok", "4"], 5 + 5 + 1]);
});

test("an outage within a stream removes nothing, whenever it ends", async () => {
  for (const type of ["hiccup", "overloaded_error"]) {
    for (const count of [1, 2, 4, 5, 7, 9, 10]) {
      const shop = new Shop();
      await using site = await start(shop);
      await site.ask("1");
      await site.askDuring(() => errorInStream("hiccup"), "2");
      await site.askDuring(() => errorInStream(type), "3");
      let failures = count;
      shop.rules = [() => failures-- > 0 ? errorInStream(type) : undefined];
      await site.ask("4");
      shop.rules = [];
      await site.ask("5");
      assert.deepEqual(shop.lines.filter((line) => line !== "ok"), [..."12345"]);
    }
  }
});

test("an answer that a filter ends without an error is logged, and counts as refused", async () => {
  const shop = new Shop(SILENT);
  await using site = await start(shop);
  await site.ask("1");
  assert.deepEqual((await site.handle.send(`2 ${POISON}`)).parts, []);
  assert.deepEqual(site.warnings, [FILTERED]);
  await site.restart();
  const blocked = await (await site.post(question("a", `3 ${POISON}`))).text();
  assert.match(blocked, /"finishReason":"content-filter"/);
  const answered = await (await site.post(question("b", "4"))).text();
  for (const stream of [blocked, answered]) {
    assert.deepEqual(stream.match(/\w+-step/g), ["start-step", "finish-step"]);
  }
  await site.ask("5");
  assert.deepEqual(shop.lines, ["1", "ok", "4", "ok", "5"]);
});

test("an answer of generateText that a filter ends counts as refused too", async () => {
  const choices = [{ index: 0, message: { content: "" }, finish_reason: "content_filter" }];
  for (const emit of [true, false]) {
    const shop = new Shop((all) => filter()(all) && Response.json({ choices }));
    await using site = await start(shop, {}, async (run, { messages }) => {
      const settings = durable(run, { model: shop.model, emit });
      return (await ai.generateText({ ...settings, messages })).text;
    });
    await site.ask("1", `2 ${POISON}`, "3");
    assert.deepEqual(shop.lines, ["1", "ok", "3"]);
  }
});

test("an answer that a filter ends after some text is not repeated, and keeps that text", async () => {
  const shop = new Shop((all) => filter()(all) && filtered("Well"));
  await using site = await start(shop);
  await site.ask(`1 ${POISON}`, "2");
  assert.deepEqual(await site.lines(), [`1 ${POISON}`, "Well", "2", "Well"]);
  shop.rules = [SILENT];
  await site.ask("3");
  assert.deepEqual(shop.lines, ["2", "Well", "3"]);
});

test("Claude's refusal counts as empty, although its stream has a block without text", async () => {
  await using site = await startClaude((body) => claudeStream(body.includes(POISON) ? "" : "ok"));
  await site.handle.send(POISON);
  const answered = await (await site.post(question("a"))).text();
  assert.match(answered, /"delta":"ok"/);
  const [, , , answer] = await site.handle.messages();
  assert.deepEqual(answer!.parts.filter(ai.isTextUIPart).map(({ text }) => text), ["ok"]);
});

test("a refusal within Claude's stream ends no chat, although the message has started", async () => {
  const error = { type: "error", error: { type: "invalid_request_error", message: "No" } };
  for (const begun of [[CLAUDE_START], [CLAUDE_START, CLAUDE_BLOCK]]) {
    await using site = await startClaude((body) =>
      body.includes(POISON) ? streamOf(...begun, error) : claudeStream("ok")
    );
    assert.equal(await site.ask("1", `2 ${POISON}`, "3", "4"), ".X..");
    const { parts } = (await site.handle.messages())[5]!;
    assert.deepEqual(parts.filter(ai.isTextUIPart).map(({ text }) => text), ["ok"]);
  }
});

test("a chat goes on after Claude has refused one turn with a 400 and the next silently", async () => {
  await using site = await startClaude((body) =>
    body.includes(POISON) ? refusal(400) : claudeStream(body.includes("Rude") ? "" : "ok")
  );
  assert.equal(await site.ask(POISON, "Rude", "3", "4"), "X...");
  assert.match((await site.lines()).at(-1)!, /ok$/);
});

test("a filter's error within a stream ends no chat, although OpenAI's package calls it a 500", async () => {
  for (const type of ["content_filter", "data_inspection_failed"]) {
    await using site = await startOpenAi([{ error: { message: "No", type } }]);
    assert.equal(await site.ask("1", `2 ${POISON}`, "3", "4"), ".X..");
  }
});

test("a history that is too long in unknown words is cut after one failure", async () => {
  const shop = new Shop(window(1_000, 400, "No"));
  await using site = await start(shop);
  const texts = [..."ABCDE"].map((letter) => letter.repeat(300));
  assert.equal(await site.ask(...texts.slice(0, 4)), "..X.");
  assert.deepEqual([shop.lines.map(([first]) => first).join(""), site.logged()], ["BoD", 1]);
  await site.ask("5");
  assert.equal(shop.lines.map(([first]) => first).join(""), "BoDo5");
});

test("a refused answer or appended turn costs no older turn", async () => {
  for (const isAppended of [false, true]) {
    const shop = new Shop();
    await using site = await start(shop);
    await site.ask("1", "2", "3", isAppended ? "4" : `4 ${POISON}`);
    if (isAppended) await site.handle.append([question("a", "Note"), reply(POISON)]);
    shop.rules = [filter()];
    assert.equal(await site.ask("5", "6", "7"), "X..");
    assert.deepEqual(shop.lines.filter((line) => line !== "ok"), [..."123567"]);
  }
});

test("a chat goes on if any of its answered turns is refused later", async () => {
  for (const [refused, kept] of ["1346", "36"].map((one) => [one[0], one.slice(1)])) {
    const shop = new Shop();
    await using site = await start(shop);
    await site.ask(...[..."1234"].map((text) => text === refused ? POISON : text));
    shop.rules = [filter()];
    assert.equal(await site.ask("5", "6"), "X.");
    assert.equal(shop.lines.filter((line) => line !== "ok").join(""), kept);
  }
});

test("refusals that pass cost no answered turn, whichever request then works", async () => {
  for (const count of [2, 3, 4, 5]) {
    const shop = new Shop();
    await using site = await start(shop);
    await site.ask("1", "2", "3", "4");
    let left = count;
    shop.rules.unshift(() => left-- > 0 ? refusal(403) : undefined);
    assert.equal(await site.ask("5", "6", "7", "8"), "X...");
    assert.deepEqual(shop.lines.filter((line) => /^[1-4]$/.test(line)), ["1", "2", "3", "4"]);
  }
});

test("a refusal that no shorter history mends cuts nothing", async () => {
  const shop = new Shop(filter());
  await using site = await start(shop);
  assert.equal(await site.ask("1", `2 ${POISON}`, `3 ${POISON}`, "4"), ".XX.");
  assert.deepEqual(shop.lines, ["1", "ok", "4"]);
});

test("a large maxOutputTokens cuts the history, or fails with advice if it leaves no room", async () => {
  const shop = new Shop(window(100, 400, "This model's maximum context length is 1000 tokens"));
  let maxOutputTokens = 990;
  await using site = await start(
    shop,
    {},
    (run, { messages }) =>
      ai.streamText({ ...durable(run, { model: shop.model }), messages, maxOutputTokens }),
  );
  assert.equal(await site.ask("1", "2", "3"), "..X");
  await assert.rejects(site.handle.send("4"), /"maxOutputTokens" fills the context, so lower it/);
  assert.deepEqual([shop.refused.length, site.logged()], [2, 0]);
  maxOutputTokens = 640;
  assert.equal(await site.ask("5"), ".");
  assert.deepEqual([shop.lines, site.logged()], [["3", "4", "5"], 1]);
});

test("a turn that has failed with a 403 outlives the other refused ones", async () => {
  const shop = new Shop(filter());
  await using site = await start(shop);
  await site.askDuring(() => refusal(403), "1");
  await site.ask(`2 ${POISON}`);
  await site.askDuring(() => refusal(403), "3");
  assert.equal(await site.ask("4"), ".");
  assert.deepEqual(shop.lines, ["1", "3", "4"]);
});

test("a tool stays known if generateText throws after it", async () => {
  const outage = filter(503);
  for (const rule of [filter(), window(2_000), outage]) {
    const shop = new Shop(rule);
    await using site = await start(shop, {}, generating(shop));
    assert.equal(await site.ask("1 refund read leak"), "X");
    if (rule === outage) shop.rules = [];
    assert.equal(await site.ask("1 refund"), ".");
    assert.equal(shop.runs.filter((one) => one === "refund 1").length, 1);
  }
});

test("a tool stays known if generateText is stopped after it", async () => {
  const shop = new Shop();
  await using site = await start(shop, {}, generating(shop));
  await (await site.post(question("a", "1 refund pay"))).text();
  assert.equal(await site.ask("1 refund"), ".");
  assert.deepEqual(shop.runs, ["refund 1"]);
});

test("a retry completes an answer whose generateText has thrown after a tool", async () => {
  const shop = new Shop(filter());
  await using site = await start(shop, {}, generating(shop));
  await site.ask("1 leak");
  shop.rules = [];
  const [, answer] = await site.handle.messages();
  const run = site.chat.workflow.at(["ann", "1", answer!.id]);
  await run.retry();
  await run.result();
  await site.ask("2");
  assert.deepEqual(shop.lines, ["1 leak", 'leak{"order":"1"}', POISON, "ok", "2"]);
  assert.deepEqual(shop.runs, ["leak 1"]);
});

test("a question that the app refuses after a tool reaches no model later", async () => {
  const shop = new Shop(filter());
  const refuse = () => Promise.reject(new PulsingBusinessError("refused", "No"));
  await using site = await start(shop, {}, (...given) => generating(shop)(...given).catch(refuse));
  assert.equal(await site.ask("1 leak", "2"), "X.");
  assert.deepEqual([shop.lines, shop.refused.length], [["2"], 1]);
});

test("a call loses its input only if the provider refuses that too", async () => {
  const shop = new Shop(NAMED);
  await using site = await start(shop);
  assert.equal(await site.ask("1 search", "2", "3"), "X..");
  assert.deepEqual(shop.lines, [NOTE, "search{}", NO_OUTPUT, NOTE, "2", "ok", "3"]);
  assert.equal(shop.refused.length, 3);
});

test("each provider accepts what remains of a refused turn with reasoning and tools", async () => {
  const tools = { ...TOOLS, leak: ai.tool({ inputSchema, execute: () => POISON }) };
  const rule = {
    message: "No",
    isBroken: (body: unknown) => JSON.stringify(body).includes(POISON),
  };
  for (const provider of PROVIDERS) {
    const api = APIS[provider]();
    await using server = await serve({ ...api, rules: [rule, ...api.rules] });
    await using app = await App.start({ server, tools });
    await app.ask();
    await assert.rejects(app.ask([calling("lookup", "broken"), calling("leak")]));
    await app.ask([calling("weather")]);
    await app.ask(); // a trial
    const { length } = server.exchanges;
    await app.ask();
    assert.equal(server.exchanges.length, length + 1, provider);
    assert.equal(`${server.exchanges.at(-1)!.prompt}`.split(NO_OUTPUT).length - 1, 2, provider);
  }
});

// Promise in chat_history.md: A turn that the provider refuses fails only its own answer
test("only the answer of a poisoned turn fails, and no tool runs twice", async () => {
  const turn = fc.record({
    poison: fc.constantFrom("", "", "", ` ${POISON}`, " leak"),
    hasRefund: fc.boolean(),
    /** The last order again, as a user who has seen a failure would ask. */
    isRepeated: fc.boolean(),
    outage: fc.option(fc.nat(OUTAGES.length - 1), { freq: 2, nil: undefined }),
    restarts: fc.constantFrom(false, false, false, true),
  });
  const turns = fc.array(turn, { minLength: 3, maxLength: 8 });
  const property = fc.property(turns, fc.constantFrom(...FILTERS), async (turns, rule) => {
    const shop = new Shop(rule);
    await using site = await start(shop);
    const harmless: string[] = [];
    let order = 0;
    for (const [index, { poison, hasRefund, isRepeated, outage, restarts }] of turns.entries()) {
      if (outage !== undefined) {
        await site.askDuring(OUTAGES[outage]!, `Outage-${index}`);
        harmless.push(`Outage-${index}`);
      }
      if (restarts) await site.restart();
      if (!isRepeated || poison) order++;
      const text = `${order}${hasRefund ? " refund" : ""}${poison} #${index}`;
      assert.equal(await site.ask(text), poison && rule !== SILENT ? "X" : ".");
      if (poison) continue;
      assert.ok(shop.lines.includes(text));
      harmless.push(text);
    }
    assert.equal(await site.ask("Last"), ".");
    assert.deepEqual(shop.lines.filter((line) => harmless.includes(line)), harmless);
    assert.deepEqual(shop.runs, [...new Set(shop.runs)]);
    assert.equal(shop.lines.filter((line) => line.includes('{"order"')).length, shop.runs.length);
  });
  await fc.assert(property, { numRuns: repetitions({ short: 15, long: 300 }) });
});

test("among a few failed turns in a row, only the poisoned one is left out", async () => {
  const outage = fc.constantFrom(undefined, () => refusal(503), ...UNKNOWN_OUTAGES);
  const round = fc.tuple(fc.array(outage, { maxLength: 4 }), fc.nat(3));
  const rounds = fc.array(round, { minLength: 1, maxLength: 3 });
  const property = fc.property(rounds, fc.constantFrom(...FILTERS), async (rounds, rule) => {
    const shop = new Shop(rule);
    await using site = await start(shop);
    const harmless: string[] = [];
    for (const [round, [outages, poisoned]] of rounds.entries()) {
      // A poisoned question that no model has read fails one more answer.
      for (const [index, outage] of [...outages, undefined, undefined].entries()) {
        const isPoisoned = index === poisoned && index < outages.length;
        const text = `${round}.${index}${isPoisoned ? POISON : ""}`;
        await (outage ? site.askDuring(outage, text) : site.ask(text));
        if (!isPoisoned) harmless.push(text);
      }
      assert.deepEqual(shop.lines.filter((line) => line !== "ok"), harmless);
    }
  });
  await fc.assert(property, { numRuns: repetitions({ short: 15, long: 300 }) });
});

test("several poisoned turns among failed ones fail one more answer, and cost no answered turn", async () => {
  const turn = fc.record({
    poison: fc.constantFrom("", ` ${POISON}`, " refund leak"),
    outage: fc.constantFrom(undefined, undefined, () => refusal(503), ...UNKNOWN_OUTAGES),
  });
  const rounds = fc.array(fc.array(turn, { maxLength: 6 }), { minLength: 1, maxLength: 3 });
  const property = fc.property(rounds, fc.constantFrom(...FILTERS), async (rounds, rule) => {
    const shop = new Shop(rule);
    await using site = await start(shop, { maxHistory: 200 });
    const answered: string[] = [];
    let order = 0;
    for (const turns of rounds) {
      for (const { poison, outage } of turns) {
        const text = `${++order}${poison}`;
        await (outage ? site.askDuring(outage, text) : site.ask(text));
      }
      // A poisoned question that no model has read fails one more answer.
      await site.ask(`${++order}`);
      answered.push(`${++order}`);
      assert.equal(await site.ask(`${order}`), ".");
      assert.deepEqual(shop.lines.filter((line) => answered.includes(line)), answered);
      assert.equal(shop.lines.filter((line) => line.includes('{"order"')).length, shop.runs.length);
    }
  });
  await fc.assert(property, { numRuns: repetitions({ short: 10, long: 300 }) });
});

test("a refused turn takes no turn of an outage or a wrong key with it, however many", async () => {
  for (const poisoned of [POISON, "1 search"]) {
    const shop = new Shop(filter());
    await using site = await start(shop);
    const texts = [..."ABCDEFGHIJKLMNOPQR"];
    for (const [index, text] of texts.entries()) {
      if (index === 9) await site.ask(poisoned);
      await site.askDuring(() => refusal([401, 403, 503][index % 3]!), text);
    }
    assert.equal(await site.ask("Last"), ".");
    assert.deepEqual(shop.lines.filter((line) => texts.includes(line)), texts);
  }
});

test("an attempt makes at most 12 requests, whatever has failed before", async () => {
  const shop = new Shop();
  await using site = await start(shop, { maxHistory: 200 });
  const afterTool = (status: number): Rule => (all) =>
    all.at(-1)!.role === "tool" ? refusal(status) : undefined;
  for (const order of "123456") await site.ask(`${order} read`);
  await site.askDuring(afterTool(400), "7 refund");
  await site.ask("8");
  for (const [index, status] of [400, 403, 503, 400, 403, 503].entries()) {
    await site.askDuring(afterTool(status), `1${index} refund`);
  }
  const counts = [];
  for (const rule of [() => refusal(400), () => errorInStream("invalid_request_error")]) {
    const { length } = shop.refused;
    await site.askDuring(rule, "Again");
    counts.push(shop.refused.length - length);
  }
  // An error within a stream has five attempts.
  assert.deepEqual(counts, [12, 4 + 12]);
  await site.ask("Last");
  assert.equal(site.logged(), 0);
});

test("a wrong key, a missing credit or an outage removes no turn, not even a refused one", async () => {
  const shop = new Shop();
  await using site = await start(shop);
  await site.askDuring(() => refusal(400), "Refused");
  const texts = OUTAGES.map((_, index) => `${index}`);
  for (const [index, outage] of OUTAGES.entries()) {
    // A request without the refused turn would pass.
    await site.askDuring(
      (all) => all[0]!.content === "Refused" ? outage(all) : undefined,
      `${index}`,
    );
  }
  await site.ask("Last");
  assert.deepEqual([shop.lines, site.logged()], [["Refused", ...texts, "Last"], 0]);
});

test("a wrong key, a missing credit or an outage costs no file", async () => {
  const others = [() => refusal(429, "Short", "insufficient_quota"), () => refusal(403)];
  // A 404 may be about a file.
  for (const outage of [...OUTAGES.filter((one) => one !== NOT_FOUND), ...others]) {
    const shop = new Shop(outage);
    await using site = await start(shop);
    await assert.rejects(site.handle.send("1", { files: [photo()] }));
    shop.rules = [];
    await site.ask("2");
    assert.match(JSON.stringify(shop.accepted), /image_url/);
  }
});

test("a refused turn that a model has accepted since outlives a poisoned one", async () => {
  const shop = new Shop(filter());
  await using site = await start(shop);
  await site.askDuring(() => refusal(400), "1");
  assert.equal(await site.ask("2", `3 ${POISON}`, "4"), ".X.");
  assert.deepEqual(shop.lines, ["1", "2", "ok", "4"]);
});

test("a poisoned question that no model has read fails only the next answer", async () => {
  const shop = new Shop(filter());
  await using site = await start(shop);
  await site.ask("1");
  await site.askDuring(() => refusal(503), `2 ${POISON}`);
  assert.equal(await site.ask("3", "4"), "X.");
  assert.deepEqual(shop.lines, ["1", "ok", "3", "4"]);
});

test("a refused turn is found again if the answer that has left it out is gone", async () => {
  const shop = new Shop(filter());
  await using site = await start(shop);
  await site.ask(`1 ${POISON}`);
  const post = async (text: string, fields = {}) =>
    assert.doesNotMatch(await (await site.post(question("b", text), fields)).text(), /"error"/);
  await post("2");
  await post("2", { trigger: "regenerate-message" });
  await post("3", { messageId: "b" });
  await site.ask("4");
  await site.handle.remove("b");
  assert.equal(await site.ask("5"), ".");
  assert.deepEqual(shop.lines, ["4", "ok", "5"]);
});

test("a refused question counts again once it is edited", async () => {
  const shop = new Shop(filter());
  await using site = await start(shop);
  await (await site.post(question("a", `1 ${POISON}`))).text();
  await site.ask("2");
  await (await site.post(question("a", "1"), { messageId: "a" })).text();
  await site.ask("3");
  assert.deepEqual(shop.lines, ["1", "ok", "3"]);
});

test("what the app has put after a refused turn stays", async () => {
  const shop = new Shop(filter());
  const inner = shop.answerWith(durable);
  await using site = await start(shop, {}, (run, asked) => {
    const messages = asked.messages.toSpliced(-1, 0, { role: "user", content: "Context" });
    return inner(run, { ...asked, messages });
  });
  await site.ask(`1 ${POISON}`, "2");
  assert.deepEqual(shop.lines, ["Context", "2"]);
  await site.ask(`3 ${POISON}`);
  await site.handle.append([reply("A colleague")]);
  await site.ask("4");
  assert.deepEqual(shop.lines, ["2", "ok", "A colleague", "Context", "4"]);
});

test("an answer goes on without a refused turn after an approval and a restart", async () => {
  const shop = new Shop(NAMED);
  await using site = await start(shop);
  await site.ask(`1 ${POISON}`);
  await (await site.post(question("b", "2 pay"))).text();
  await site.restart();
  await site.handle.approve((await site.handle.approvals())[0]!.id, true);
  await site.handle.approvals();
  assert.equal(await site.ask("3"), ".");
  assert.deepEqual([shop.runs, shop.refused.length], [["pay 2"], 2]);
});

test("a denial whose reason is refused stays a failed call", async () => {
  const shop = new Shop(filter());
  await using site = await start(shop);
  const asked = site.ask("1 pay");
  const [approval] = await site.handle.approvals();
  await site.handle.approve(approval!.id, { approved: false, reason: POISON });
  assert.equal(await asked + await site.ask("2"), "X.");
  assert.deepEqual(shop.lines, [NOTE, 'pay{"order":"1"}', "[The error is left out]", NOTE, "2"]);
});

test("a call that does not write the answer also does without a refused turn", async () => {
  const shop = new Shop(filter());
  await using site = await start(shop, {}, async (run, { messages }) => {
    const settings = durable(run, { model: shop.model, emit: messages.length === 1 });
    return (await ai.generateText({ ...settings, messages })).text;
  });
  assert.equal(await site.ask(`1 ${POISON}`, "2", "3"), "X..");
  assert.deepEqual([shop.lines, site.logged()], [["2", "ok", "3"], 1]);
});

test("a turn counts as refused if the app has answered it with a text, but not with a fallback", async () => {
  const shop = new Shop(NAMED);
  const fallback = new Shop();
  await using site = await start(shop, {}, (run, { messages, body }) => {
    const ask = async ({ model }: Shop) =>
      (await ai.generateText({ ...durable(run, { model }), messages })).text;
    return ask(shop).catch(() => body["hasFallback"] ? ask(fallback) : "Sorry");
  });
  await site.ask(`1 ${POISON}`, "2");
  assert.deepEqual(await site.lines(), [`1 ${POISON}`, "Sorry", "2", "ok"]);
  for (const text of [`3 ${POISON}`, "4"]) {
    await site.handle.send(text, { body: { hasFallback: true } });
  }
  assert.deepEqual(fallback.lines, ["2", "ok", `3 ${POISON}`, "ok", "4"]);
});

test("a refused turn does not fail the summary of the others", async () => {
  const shop = new Shop(filter());
  const summarize: ChatOptions["summarize"] = async (run, cut) => {
    const messages = [...cut.messages, { role: "user", content: "Summarize" } as const];
    return (await ai.generateText({ ...durable(run, { model: shop.model }), messages })).text;
  };
  await using site = await start(shop, { maxHistory: 4, summarize });
  await site.ask("1", `2 ${POISON}`);
  await site.handle.append([question("3"), reply("4")]);
  await site.ask("5");
  assert.deepEqual(shop.accepted[1]!.map(({ content }) => content), ["1", "ok", "Summarize"]);
});

test("an order of roles is mended, after one failure if its refusal is not known", async () => {
  for (const [message, outcomes] of [[undefined, "..."], ["No", "X.."]]) {
    const shop = new Shop(noUserAfterTool(message));
    await using site = await start(shop);
    await (await site.post(question("a", "1 pay"))).text();
    assert.equal(await site.ask("2", "3", "4"), outcomes);
    assert.ok(shop.lines.includes('pay{"order":"1"}'));
  }
});

test("an invalid input that is no object is later sent as an empty one, unlike free text", async () => {
  const shop = new Shop();
  shop.tools["list"] = shop.tools["refund"]!;
  await using site = await start(shop);
  await site.ask("1 broken list", "2 free", "3");
  const calls = shop.lines.filter((line) => /^(broken|list|free)/.test(line));
  assert.deepEqual(calls, ["broken{}", "list{}", 'free"some text"']);
});

test("a broken tool call does not end a chat, even with fitHistory: false", async () => {
  await using site = await start(new Shop(OBJECT_INPUTS), { fitHistory: false });
  assert.equal(await site.ask("1 broken", "2"), "..");
});

test("a turn that was too long keeps its calls and its small results", async () => {
  const shop = new Shop(window(2_000));
  await using site = await start(shop);
  assert.equal(await site.ask("1", "2 refund read", "2 refund"), ".X.");
  const turn = ["2 refund read", refund(2), "paid", 'read{"order":"2"}', NO_OUTPUT, NOTE];
  assert.deepEqual(shop.lines, ["1", "ok", ...turn, "2 refund"]);
  assert.deepEqual(shop.runs, ["refund 2", "read 2"]);
});

test("the older large results go before any turn is cut, and stay out", async () => {
  const shop = new Shop(window(7_500));
  await using site = await start(shop);
  await site.ask("1", "2 read", "3 read", `4 ${"Y".repeat(1_000)}`);
  await site.restart();
  await site.ask("5");
  assert.deepEqual([shop.lines[0], shop.lines[4], shop.lines[8]![0]], ["1", NO_OUTPUT, "x"]);
  assert.deepEqual([shop.refused.length, site.logged()], [2, 1]);
});

test("a result that nearly fills the context cuts the history only for its own answer", async () => {
  const shop = new Shop(window(3_250));
  await using site = await start(shop);
  assert.equal(await site.ask("1", "2", "3 read"), "...");
  assert.deepEqual([shop.lines[0], shop.lines[2]![0], site.logged()], ["3 read", "x", 1]);
  await site.ask("4");
  const turn = ["3 read", 'read{"order":"3"}', NO_OUTPUT, "ok"];
  assert.deepEqual(shop.lines, ["1", "ok", "2", "ok", ...turn, "4"]);
});

// Promise in chat_history.md: A turn that the provider refuses fails only its own answer
test("with fitHistory: false, a refused request is never changed", async () => {
  for (const rule of [filter(), window(30), noUserAfterTool()]) {
    const shop = new Shop();
    await using site = await start(shop, { fitHistory: false });
    await (await site.post(question("a", `1 pay ${POISON}`))).text();
    shop.rules = [rule];
    assert.equal(await site.ask("2", "3"), "XX");
    shop.rules = [];
    await site.ask("4");
    assert.deepEqual([shop.refused.length, shop.lines.slice(3)], [2, ["2", "3", "4"]]);
  }
});

test("the fallback of the manual runs no tool again, with streamText and with generateText", async () => {
  const page = readFileSync(`${ROOT}docs/reference/agents.md`, "utf8");
  const [, body] = /function withFallback.*?\{$(.*?)^\}$/ms.exec(page)!;
  const modelOf = new Function("wrapLanguageModel", "first", "other", body!);
  for (const answerOf of [(shop: Shop) => shop.answerWith(durable), generating]) {
    const [small, large] = [new Shop(window(2_000)), new Shop()];
    Object.assign(small, { model: modelOf(ai.wrapLanguageModel, small.model, large.model) });
    await using site = await start(small, {}, answerOf(small));
    assert.equal(await site.ask("1", "2 refund read"), "..");
    assert.deepEqual([small.runs, large.accepted.length], [["refund 2", "read 2"], 1]);
    assert.deepEqual(large.lines.slice(0, 5), ["1", "ok", "2 refund read", refund(2), "paid"]);
  }
});

test("a regeneration runs the tools of a failed answer again, unlike a retry or a new message", async () => {
  for (const [way, count] of [["regenerate", 2], ["retry", 1], ["message", 1]] as const) {
    const shop = new Shop((all) => all.at(-1)!.role === "tool" ? refusal(503) : undefined);
    await using site = await start(shop);
    const asked = question("a", "1 refund");
    await (await site.post(asked)).text();
    shop.rules = [];
    if (way === "message") await site.ask("1 refund");
    else if (way === "retry") {
      const [, answer] = await site.handle.messages();
      const run = site.chat.workflow.at(["ann", "1", answer!.id]);
      await run.retry();
      await run.result();
    } else await (await site.post(asked, { trigger: "regenerate-message" })).text();
    assert.match((await site.lines()).at(-1)!, /ok$/);
    assert.equal(shop.runs.length, count, way);
  }
});

test("with fitHistory: false, the app's fallback on a larger model gets the whole history", async () => {
  const small = new Shop(window(100));
  const large = new Shop();
  await using site = await start(small, { fitHistory: false }, (run, { messages }) => {
    const ask = async ({ model }: Shop) =>
      (await ai.generateText({ ...durable(run, { model }), messages })).text;
    return ask(small).catch(() => ask(large));
  });
  assert.equal(await site.ask("1", "2", "3"), "...");
  assert.deepEqual(large.lines, ["1", "ok", "2", "ok", "3"]);
});
