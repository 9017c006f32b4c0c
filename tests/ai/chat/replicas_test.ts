/** A chat on replicas: nodes that share a storage, but form no cluster. */

import assert from "node:assert/strict";
import type { UIMessage } from "ai";
import type * as pul from "../../../mod.ts";
import type { ChatAnswer } from "../../../lib/ai/mod.ts";
import { SimulatedStorage } from "../../entity/check/simulated_storage.ts";
import { test } from "../../harness.ts";
import { Draws } from "../../robustness/simulation/draws.ts";
import { pause } from "../../workflow/rig.ts";
import { question, Site } from "./site.ts";

/** Takes as long as `body.ms` says, and then fails or answers with the question. */
const answer: ChatAnswer<UIMessage, string> = async (run, { body, uiMessages }) => {
  if (body.ms) await run.step("search", () => pause(Number(body.ms)));
  if (body.fails) throw new Error("failed before it saves");
  return `re ${Object(uiMessages.at(-1)?.parts[0]).text}`;
};

/** Starts two replicas, whose storage knows of them, as that of PostgreSQL does. */
async function startReplicas(): Promise<Site> {
  const storages = new Map<string, SimulatedStorage>();
  const backend: pul.EntityBackend = (opening) => {
    const storage = storages.get(opening.name) ?? new SimulatedStorage(new Draws(1, "trips"), 1);
    storages.set(opening.name, storage);
    return { ...storage.backend(opening), hasReplicas: true };
  };
  const site = await Site.start(answer, { nodes: 2, backend });
  site.cluster.partition([0], [1]);
  await site.cluster.advance(40_000);
  return site;
}

test("a request learns at once that another replica has stopped its queued answer", async () => {
  await using site = await startReplicas();
  await site.post(question("a"), { ms: 60_000 });
  await site.post(question("b"), { ms: 60_000 });
  const queued = (await site.post(question("c"))).text();
  await site.cluster.advance(2_000);
  await site.chats[1]!.at("ann", "1").remove("c");
  const began = site.cluster.now();
  assert.match(await queued, /"interrupted"/);
  assert.ok(site.cluster.now() - began < 300, `${site.cluster.now() - began} ms`);
});

test("a queued answer comes promptly when the earlier run ends on another replica", async () => {
  // The other replica tells of a saved answer. A failure is found by a check once a second.
  for (const [fails, limitMs] of [[false, 400], [true, 1_400]] as const) {
    await using site = await startReplicas();
    for (const ms of [2_000, 2_500]) {
      const began = site.cluster.now();
      site.chats[1]!.at("ann", "1").send("first", { body: { ms, fails } });
      await site.cluster.advance(500);
      assert.match(await (await site.post(question(`${ms}`, "next"))).text(), /"delta":"re next"/);
      const lateMs = site.cluster.now() - began - ms;
      assert.ok(lateMs < limitMs, `${lateMs} ms`);
    }
  }
});
