/** What an answer gets of its chat. */

import assert from "node:assert/strict";
import type * as ai from "ai";
import * as pul from "../../../mod.ts";
import { historyOf, sizeOf, type Turn } from "../../../lib/ai/chat/history.ts";
import { test } from "../../harness.ts";
import { agent, promptOf, question, Site } from "./site.ts";

function turn(id: string, ...parts: object[]): Turn {
  return {
    question: question(id),
    answer: { id: `re ${id}`, role: "assistant", parts } as ai.UIMessage,
  };
}

const text = (length: number, letter = "x") => ({ type: "text", text: letter.repeat(length) });
const call = (output: string) => ({
  type: "tool-read",
  state: "output-available",
  input: {},
  output,
});

test("a history begins with a question and has at most maxHistory messages", async () => {
  for (const maxHistory of [2, 3]) {
    const answer = agent();
    await using site = await Site.start(answer, { maxHistory });
    for (const text of "abc") await site.chat.at("ann", "1").send(text);
    assert.deepEqual(promptOf(answer.requests[2]!), ["b", "re b", "c"]);
  }
});

test("a history has the newest turns that fit into 200 000 characters", () => {
  const turns = [..."abcde"].map((id) => turn(id, text(70_000)));
  const history = historyOf(turns, question("new", "x".repeat(300_000)));
  assert.deepEqual(history.map(({ id }) => id), ["d", "re d", "e", "re e", "new"]);
  const large = turn("a", text(150_000));
  assert.deepEqual(historyOf([large], question("new"))[1], large.answer);
});

test("a huge answer loses its largest tool results first, and pushes out nothing", () => {
  const huge = turn("b", call("small"), call("x".repeat(500_000)), text(9));
  const history = historyOf([turn("a", text(9)), huge], question("new"));
  assert.equal(history.length, 5);
  assert.deepEqual(history[3]!.parts, [
    call("small"),
    call("[Left out because of its size]"),
    text(9),
  ]);
});

test("a huge text is cut, and pushes out nothing", () => {
  for (const letter of ["x", "\x01", "x😀"]) {
    const history = historyOf(
      [turn("a", text(9)), turn("b", text(300_000, letter))],
      question("new"),
    );
    assert.equal(history.length, 5);
    assert.ok(sizeOf(history) < 200_000 && Object(history[3]!.parts[0]).text.isWellFormed());
  }
});

test("only the newest files reach the model, for two more questions or until a failure", async () => {
  const refuse = () => Promise.reject(new pul.PulsingBusinessError("file", "unreadable"));
  const answer = agent({ broken: [refuse] });
  await using site = await Site.start(answer);
  const file = {
    type: "file",
    mediaType: "image/png",
    url: `data:image/png;base64,${"A".repeat(400_000)}`,
  };
  for (const id of ["photo", "other", "a", "b", "c", "broken", "d"]) {
    const parts = [...id.length > 1 ? [file] : [], ...question(id).parts];
    await (await site.post({ ...question(id), parts })).text();
  }
  const counts = answer.requests.map((one) => promptOf(one).filter((p) => p === "file").length);
  assert.deepEqual(counts, [1, 1, 1, 1, 0, 1, 0]);
  assert.deepEqual((await site.get("/1"))[0].parts[0], file);
});
