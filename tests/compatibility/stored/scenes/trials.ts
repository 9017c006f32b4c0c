/** Chats that try to get back what a refusal has taken out of their history, and a stopped one. */

import assert from "node:assert/strict";
import type * as agents from "../../../../lib/ai/mod.ts";
import * as picky from "../../../ai/providers/picky.ts";
import { entry } from "../../released/package.ts";
import { byName, reach, type Scene, type Stage } from "../scene.ts";
import { Visitor } from "../visitor.ts";

const { chat, durable } = await entry<typeof agents>("ai");
const { POISON, Shop } = picky;

const SMALL = picky.window(1_000);
const LONG = ["A", "B"].map((letter) => letter.repeat(600));

/** For each user, the rules of the release's provider, and the questions that it gets. */
const CHATS: Readonly<Record<string, readonly [picky.Rule[], ...string[]]>> = {
  blocked: [[picky.filter(400, "content_filter")], "1", `2 ${POISON}`, "3"],
  long: [[SMALL], LONG.join(""), "2"],
  // The refusal leads to a cut.
  cut: [[SMALL], ...LONG, "3", "4"],
  // This one then gets a larger model.
  restored: [[SMALL], ...LONG],
  // Its open answer is a trial that has failed.
  open: [[SMALL], ...LONG, "3 pay"],
  stopped: [[], "1 pay"],
};
const USERS = Object.keys(CHATS);

export function declare(stage: Stage): Scene {
  const rulesOf = (user: string) => stage.node === "today" ? [] : CHATS[user]![0];
  const shops = new Map(USERS.map((user) => [user, new Shop(...rulesOf(user))]));
  const store = chat("store", (run, asked) => {
    return shops.get(asked.user)!.answerWith(durable)(run, asked);
  }, stage.place);
  const visitor = (user: string) => new Visitor(store, user);

  /** Asks questions, and returns the first letter of each one in the model's last prompt. */
  async function recall(user: string, questions: string): Promise<string> {
    for (const question of questions) await visitor(user).ask(question);
    await visitor(user).settle();
    const prompt = shops.get(user)!.accepted.at(-1)!;
    return prompt.filter(({ role }) => role === "user").map(({ content }) => content![0]).join("");
  }

  return {
    async write() {
      for (const [user, [, ...questions]] of Object.entries(CHATS)) {
        for (const question of questions) await visitor(user).ask(question);
        await visitor(user).settle();
      }
      shops.get("restored")!.rules = [];
      assert.equal(await recall("restored", "3"), "AB3");
      await store.at("stopped", "1").stop();
      await reach(await visitor("stopped").lastRun(), "cancelled");
    },

    read: async () => ({
      ...await byName(USERS, (user) => visitor(user).lines()),
      isStopped: (await visitor("stopped").messages()).map((one) => "isStopped" in one),
    }),

    async finish() {
      await visitor("open").approve();
      assert.equal(await recall("open", ""), "B3");
      assert.deepEqual(shops.get("open")!.runs, ["pay 3"]);
      // Each gets its next trial when that is due, and not before.
      const asked = { blocked: "45", long: "3", cut: "5", restored: "4" };
      const recallAll = (questions: Record<string, string>) =>
        byName(Object.keys(questions), (user) => recall(user, questions[user]!));
      assert.deepEqual(
        await recallAll(asked),
        { blocked: "1345", long: "23", cut: "AB345", restored: "AB34" },
      );
      assert.equal(await recall("long", "4"), "A234");
    },
  };
}
