/** The summary of the messages that a history has lost. */

import assert from "node:assert/strict";
import * as ai from "ai";
import { PulsingBusinessError } from "../../../mod.ts";
import { type ChatOptions, durable, readAnswer } from "../../../lib/ai/mod.ts";
import { test } from "../../harness.ts";
import { never, pause } from "../../workflow/rig.ts";
import { type Line, scripted } from "../script.ts";
import { agent, failing, linesOf, promptOf, question, Site } from "./site.ts";

/** A chat that is cut at every second question from the fourth on. */
async function start() {
  /** What the summarizing model does in its next calls, before it answers. */
  const faults: Line[] = [];
  const summarizer = scripted((_, request) => [...faults.splice(0, 1), promptOf(request).join("")]);
  const summarize: ChatOptions["summarize"] = async (run, { summary = "SUM ", messages }) => {
    await run.step("note", ({ emit }) => emit({ type: "data-note", data: "SUM" }));
    const questions = messages.filter(({ role }) => role === "user");
    const call = { ...durable(run, { model: summarizer.model }), messages: questions };
    return summary + linesOf([await readAnswer(run, ai.streamText(call))]);
  };
  const answer = agent();
  const summaries: (string | undefined)[] = [];
  const site = await Site.start((run, asked) => {
    if (asked.uiMessages.at(-1)!.id === "rude") throw new PulsingBusinessError("refused", "No");
    summaries.push(asked.summary);
    return answer(run, asked);
  }, { maxHistory: 4, summarize, version: 1 });
  /** Asks one question for each letter, and returns the summary of the last answer. */
  async function ask(ids: string, fields = {}) {
    for (const id of ids) {
      const stream = await (await site.post(question(id), fields)).text();
      assert.deepEqual([stream.match(/text-start/g)?.length, stream.includes("SUM")], [1, false]);
      assert.equal((await site.lines()).at(-1), `re ${id}`);
    }
    return summaries.at(-1);
  }
  return Object.assign(site, { ask, faults, summaries, calls: summarizer.requests });
}

test("summarize runs once for each cut, and only the answers get its text", async () => {
  await using site = await start();
  await site.ask("abcd");
  await site.restart();
  await site.ask("d", { trigger: "regenerate-message" });
  await site.ask("ef");
  assert.deepEqual(site.summaries.slice(2), [undefined, "SUM ab", "SUM ab", "SUM ab", "SUM abcd"]);
  assert.equal(site.calls.length, 2);
});

test("a chat goes on with the earlier summary if summarize fails", async () => {
  await using site = await start();
  await site.ask("abcde");
  site.faults.push(failing(400));
  assert.equal(await site.ask("fg"), "SUM ab");
  assert.equal(await site.ask("h"), "SUM abef");
  assert.equal(site.warnings.filter((one) => one.includes("summarize")).length, 1);
});

test("the messages of a stopped summary are summarized for the next answer", async () => {
  await using site = await start();
  await site.ask("abc");
  site.faults.push(never);
  await site.post(question("d"));
  await site.cluster.until(() => site.calls.length === 1);
  await site.handle.stop();
  assert.equal(await site.ask("e"), "SUM abc");
});

test("removing a summarized message drops the summary, and removing a later one does not", async () => {
  for (const [id, summary] of [["a", undefined], ["b", undefined], ["c", "SUM ab"]]) {
    await using site = await start();
    await site.ask("abcd");
    await site.handle.remove(id!);
    assert.equal(await site.ask("e"), summary);
  }
});

test("removing a refused question keeps the summary, which has never covered it", async () => {
  await using site = await start();
  await site.ask("a");
  await (await site.post(question("rude"))).text();
  assert.equal(await site.ask("bc"), "SUM a");
  await site.handle.remove("rude");
  assert.equal(await site.ask("d"), "SUM a");
  assert.equal(await site.ask("e"), "SUM abc");
});

test("the cut after a removal summarizes the remaining messages again", async () => {
  await using site = await start();
  await site.ask("abcd");
  await site.handle.remove("b");
  assert.equal(await site.ask("ef"), "SUM acd");
  assert.equal(await site.ask("gh"), "SUM acdef");
});

test("an edit of a summarized message drops the summary", async () => {
  await using site = await start();
  await site.ask("abcd");
  assert.equal(await site.ask("c", { trigger: "regenerate-message" }), "SUM ab");
  assert.equal(await site.ask("b", { trigger: "regenerate-message" }), undefined);
});

test("a message that is removed while it is summarized is in no later summary", async () => {
  await using site = await start();
  await site.ask("abc");
  site.faults.push(() => pause(1_000));
  const response = await site.post(question("d"));
  await site.handle.remove("a");
  await response.text();
  assert.equal(await site.ask("e"), "SUM bc");
});
