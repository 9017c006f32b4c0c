/** A chat under `priority` and `concurrency.overlap`. */

import assert from "node:assert/strict";
import type { ChatInput } from "../../../lib/ai/mod.ts";
import { test } from "../../harness.ts";
import { never, pause } from "../../workflow/rig.ts";
import { agent, linesOf, photo, promptOf, Site } from "./site.ts";

const SLOW = { slow: ["one", () => pause(5_000), "two"], stuck: ["one", never] };
const ONE_FOR_EACH_USER = { key: (id: string | readonly string[]) => id[0]!, perKey: 1 } as const;

test("the priority of a chat sees which files a run has, and decides who is answered next", async () => {
  const answer = agent(SLOW);
  const priority = (_: unknown, { uiMessages }: ChatInput) =>
    uiMessages.at(-1)!.parts.some(({ type }) => type === "file") ? 0 : 9;
  await using site = await Site.start(answer, { priority, concurrency: { total: 1 } });
  const answers = [];
  for (const [text, files] of [["slow", []], ["photo", [photo()]], ["text", []]] as const) {
    answers.push(site.chat.at("ann", text).send(text, { files: [...files] }));
    await site.cluster.advance(200);
  }
  await Promise.all(answers);
  assert.deepEqual(answer.requests.map((one) => promptOf(one).at(-1)), ["slow", "text", "photo"]);
});

test('with "replace", an answer stops the one in another chat of its key, which keeps its text', async () => {
  const concurrency = { ...ONE_FOR_EACH_USER, overlap: "replace" } as const;
  await using site = await Site.start(agent(SLOW), { concurrency });
  const page = await site.open();
  const sent = page.sendMessage({ text: "stuck" });
  await site.cluster.until(() => page.lines[1] === "one");
  assert.deepEqual(linesOf([await site.chat.at("ann", "2").send("b")]), ["re b"]);
  await sent;
  assert.equal(page.status, "ready");
  assert.deepEqual(linesOf([await site.handle.send("c")]), ["re c"]);
  assert.deepEqual(await site.lines(), ["stuck", "one", "c", "re c"]);
  assert.deepEqual(site.warnings, []);
});

test('with "replace", the answers of one chat still wait for each other', async () => {
  const concurrency = { ...ONE_FOR_EACH_USER, overlap: "replace" } as const;
  await using site = await Site.start(agent(SLOW), { concurrency });
  const first = site.handle.send("slow");
  await site.cluster.advance(1_000);
  await Promise.all([first, site.handle.send("b")]);
  assert.deepEqual(await site.lines(), ["slow", "one|two", "b", "re b"]);
});
