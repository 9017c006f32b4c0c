/** What later answers get of a question whose answer has ended during the app's check. */

import assert from "node:assert/strict";
import * as ai from "ai";
import * as pul from "../../../mod.ts";
import { type ChatAnswer, durable } from "../../../lib/ai/mod.ts";
import { test } from "../../harness.ts";
import { never } from "../../workflow/rig.ts";
import { scripted } from "../script.ts";
import { agent, failing, photo, promptOf, question, reply, Site } from "./site.ts";

const NOTE = "[A message that has not reached you. If you need it, ask the user to repeat it]";

type Check = (run: pul.WorkflowContext) => Promise<unknown>;

const hanging: Check = (run) => run.step("check", never);
const broken: Check = (run) => run.step("check", () => assert.fail("down"), { attempts: 1 });

/** An app that checks only the last message, and only if that is "rude". */
function moderated(check: Check) {
  const answer = agent();
  const checked: ChatAnswer = async (run, asked) => {
    if (JSON.stringify(asked.messages.at(-1)).includes("rude")) await check(run);
    return await answer(run, asked);
  };
  return Object.assign(checked, { requests: answer.requests });
}

/** Posts questions, and stops their answers unless they have ended after a second. */
async function askAndStop(site: Site, ...messages: ai.UIMessage[]): Promise<void> {
  for (const message of messages) await (await site.post(message)).body?.cancel();
  await site.cluster.advance(1_000);
  await site.handle.stop();
}

const byModel = (line: ReturnType<typeof failing>): Check => (run) => {
  const { model } = scripted(() => [line]);
  return ai.generateText({ ...durable(run, { model, name: "check", emit: false }), prompt: "?" });
};

const CHECKS: Record<string, Check> = {
  "is stopped": hanging,
  "fails": broken,
  "is stopped in a model": byModel(never),
  "fails in a model": byModel(failing(400)),
  "swallows the stop": (run) => hanging(run).catch(() => {}),
};

for (const [name, check] of Object.entries(CHECKS)) {
  // Promise in chat_history.md: A refused question reaches no model later
  test(`a question whose check ${name} stays on the page, and reaches no model`, async () => {
    const answer = moderated(check);
    await using site = await Site.start(answer);
    await askAndStop(site, {
      ...question("q", "rude"),
      parts: [photo(), ...question("rude").parts],
    });
    await site.restart();
    await site.handle.send("go on");
    assert.deepEqual(answer.requests.map(promptOf), [[NOTE, "go on"]]);
    assert.match((await site.lines())[0]!, /rude/);
  });
}

test("a question that is stopped in the queue reaches no model", async () => {
  const answer = agent({ slow: [never] });
  await using site = await Site.start(answer);
  await askAndStop(site, question("slow"), question("rude"));
  await site.handle.send("go on");
  assert.deepEqual(promptOf(answer.requests[1]!), ["slow", NOTE, "go on"]);
});

test("a question whose check in prepareStep has shown progress reaches no model", async () => {
  const { model, requests } = agent();
  await using site = await Site.start((run, { messages }) =>
    ai.streamText({
      ...durable(run, { model }),
      messages,
      async prepareStep() {
        await run.step("show", ({ emit }) => emit({ type: "data-progress", data: "Checking" }));
        if (messages.length === 1) await hanging(run);
        return {};
      },
    })
  );
  await askAndStop(site, question("rude"));
  await site.handle.send("go on");
  assert.deepEqual(requests.map(promptOf), [[NOTE, "go on"]]);
});

test("a summary neither accepts a question nor gets an unchecked one", async () => {
  const answer = moderated(hanging);
  const writer = scripted(() => ["summary"]);
  await using site = await Site.start(answer, {
    maxHistory: 2,
    summarize: async (run, { messages }) =>
      (await ai.generateText({ ...durable(run, { model: writer.model }), messages })).text,
  });
  for (const text of "ab") await site.handle.send(text);
  await askAndStop(site, question("rude"));
  assert.equal(writer.requests.length, 1);
  for (const text of "cde") await site.handle.send(text);
  assert.ok(writer.requests.flatMap(promptOf).includes(NOTE));
  assert.ok(![...writer.requests, ...answer.requests].flatMap(promptOf).includes("rude"));
});

test("a retry or a regeneration checks a question again, and only a pass admits it", async () => {
  for (const way of ["retry", "regenerate"]) {
    for (const isAllowed of [true, false]) {
      let isDown = true;
      const answer = moderated(async (run) => {
        await run.step("check", () => assert.ok(!isDown), { attempts: 1 });
        if (!isAllowed) throw new pul.PulsingBusinessError("refused", "Be kind");
      });
      await using site = await Site.start(answer);
      await askAndStop(site, question("rude"));
      isDown = false;
      const [, failed] = await site.handle.messages();
      if (way === "retry") await site.chat.workflow.at(["ann", "1", failed!.id]).retry();
      else await (await site.open()).regenerate();
      await site.cluster.advance(1_000);
      await site.handle.send("go on");
      const earlier = promptOf(answer.requests.at(-1)!).filter((line) => line !== NOTE);
      assert.deepEqual(earlier, isAllowed ? ["rude", "re rude", "go on"] : ["go on"]);
    }
  }
});

test("a question stays in the history if its model fails or is stopped before a word", async () => {
  for (const line of [failing(401), never]) {
    for (const loop of ["streamText", "generateText", "caught"]) {
      const { model, requests } = agent({ a: [line] });
      await using site = await Site.start(async (run, { messages }) => {
        await run.step("check", () => {});
        const call = { ...durable(run, { model }), messages };
        if (loop === "streamText") return ai.streamText(call);
        const text = ai.generateText(call).then(({ text }) => text);
        return await (loop === "caught" ? text.catch(() => "") : text);
      });
      await askAndStop(site, question("a"));
      await site.handle.send("try again");
      assert.deepEqual(promptOf(requests.at(-1)!), ["a", "try again"], loop);
    }
  }
});

test("a question stays in the history if a model that is not durable answers it", async () => {
  const other = agent();
  const answer = agent({}, {}, { prepareStep: () => ({ model: other.model }) });
  await using site = await Site.start(answer);
  for (const text of "ab") await site.handle.send(text);
  assert.deepEqual(promptOf(other.requests[1]!), ["a", "re a", "b"]);
});

test("a question stays in the history if the app answers it with a stream of its own", async () => {
  const { model, requests } = agent();
  const cached = [{ type: "text-start", id: "1" }, {
    type: "text-delta",
    id: "1",
    text: "cached",
  }] as const;
  await using site = await Site.start((run, { messages }) => {
    const call = { ...durable(run, { model }), messages };
    if (messages.length > 1) return ai.streamText(call);
    return { stream: ai.simulateReadableStream({ chunks: [...cached] }) };
  });
  for (const text of "ab") await site.handle.send(text);
  assert.deepEqual(requests.map(promptOf), [["a", "cached", "b"]]);
});

test("a question stays in the history if the app returns nothing after its model", async () => {
  const { model, requests } = agent();
  await using site = await Site.start(async (run, { messages }) => {
    const { text } = await ai.generateText({ ...durable(run, { model }), messages });
    return messages.length > 1 ? text : undefined as never;
  });
  await assert.rejects(site.handle.send("a"));
  await site.handle.send("b");
  assert.deepEqual(promptOf(requests[1]!), ["a", "re a", "b"]);
});

test("a summary gets a question that a retry has admitted after its cut", async () => {
  let isDown = true;
  const answer = moderated((run) => run.step("check", () => assert.ok(!isDown), { attempts: 1 }));
  let latest = "";
  await using site = await Site.start(answer, {
    maxHistory: 2,
    summarize: (_, { summary = "", messages }) => latest = summary + JSON.stringify(messages),
  });
  await askAndStop(site, question("rude"));
  const [, failed] = await site.handle.messages();
  for (const text of "abc") await site.handle.send(text);
  assert.ok(latest.includes(NOTE));
  isDown = false;
  const run = site.chat.workflow.at(["ann", "1", failed!.id]);
  await run.retry();
  await run.result();
  await site.handle.send("d");
  assert.match(latest, /"rude".*"re rude".*"re a"/);
});

test("an appended file at which the app's check throws fails only the next answer", async () => {
  await using site = await Site.start((_, { uiMessages }) => {
    assert.notEqual(uiMessages[0]!.parts[0]!.type, "file");
    return "fine";
  });
  await site.handle.append([{ ...question("a"), parts: [photo()] }, reply("b")]);
  await assert.rejects(site.handle.send("c"));
  await site.handle.send("d");
  assert.equal((await site.lines()).at(-1), "fine");
});
