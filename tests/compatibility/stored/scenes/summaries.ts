/** Chats with cuts, summaries and edits, and an open answer whose summary was made in portions. */

import assert from "node:assert/strict";
import type { UIMessage } from "ai";
import type * as agents from "../../../../lib/ai/mod.ts";
import { outline } from "../../../ai/script.ts";
import { entry } from "../../released/package.ts";
import { assertCalls, byName, type Scene, type Stage } from "../scene.ts";
import { message, Visitor } from "../visitor.ts";

const { chat } = await entry<typeof agents>("ai");

const USERS = ["edited", "removed", "open"];

export function declare(stage: Stage): Scene {
  // Each answer tells the summary and the questions that it was given.
  const tutor = chat("tutor", async (run, { summary, uiMessages }) => {
    const questions = uiMessages.filter(({ role }) => role === "user").flatMap(outline);
    if (questions.at(-1) === "wait") await run.waitFor("go");
    return `${summary}: ${questions}`;
  }, {
    ...stage.place,
    version: 1,
    maxHistoryCharacters: 5_000,
    summarize: (run, { summary = "cut", messages }) =>
      run.step("add", () => {
        stage.calls.push(`${run.id[0]} summary`);
        return `${summary} ${messages.length}`;
      }),
  });
  const recall = async (user: string) => outline(await tutor.at(user, "1").send("recall"))[0];

  return {
    async write() {
      const edited = tutor.at("edited", "1");
      await edited.append(turns(6));
      await edited.update((await edited.send("first")).id, { metadata: { rating: 2 } });
      await edited.append([
        message("user", "kept"),
        message("assistant", "yes"),
        message("assistant", "gone"),
      ]);
      await edited.remove("gone");
      await edited.rename("Late parcel");

      // The removal of a summarized turn voids the summary. 0.5.0 stores that in its own way.
      await tutor.at("removed", "1").append(turns(6));
      await tutor.at("removed", "1").send("first");
      await tutor.at("removed", "1").remove("q0");

      await tutor.at("open", "1").append(turns(14));
      await new Visitor(tutor, "open").begin("wait");
      await new Visitor(tutor, "open").settle();
    },

    read: () =>
      byName(USERS, async (user) => {
        const visitor = new Visitor(tutor, user);
        const list = (await visitor.list()).map(({ id, title }) => ({ id, title }));
        const metadata = (await visitor.messages()).flatMap((one) => one.metadata ?? []);
        return { list, lines: await visitor.lines(), metadata };
      }),

    async finish() {
      assert.equal(await recall("edited"), "cut 8: q4,q5,first,kept,recall");
      assert.equal(await recall("removed"), "cut 6: q4,q5,first,recall");
      const run = await new Visitor(tutor, "open").lastRun();
      await run.send("go");
      const summary = stage.has("0.6.0") ? "cut 8 8 8" : "cut 24";
      assert.deepEqual(outline(await run.result()), [`${summary}: q12,q13,wait`]);
      assert.equal(await recall("open"), `${summary}: q12,q13,wait,recall`);
      assertCalls(stage, ["removed summary"]);
    },
  };
}

/** Makes turns of about 1 000 characters as JSON. */
function turns(count: number): UIMessage[] {
  return Array.from({ length: count }, (_, at) => [
    message("user", `q${at}`),
    message("assistant", `a${at}`, ".".repeat(900)),
  ]).flat();
}
