/**
 * Checks that the chats which a refused request has ended in 0.6.0 go on today, and that 0.6.0
 * still reads them afterwards.
 *
 * @module
 */

import assert from "node:assert/strict";
import { POISON } from "../../../ai/providers/picky.ts";
import { startNode } from "../node_process.ts";
import type { Storage } from "../stateful_host.ts";
import type { start, User } from "./stuck_chat_host.ts";

const PROGRAM = new URL("./stuck_chat_host.ts", import.meta.url);
const LONG = ["A", "B", "C"].map((letter) => letter.repeat(400));
const MANY = Array.from({ length: 47 }, (_, index) => `${index}`);

/** The questions of each chat, and what 0.6.0 makes of them. */
const STUCK: readonly (readonly [User, string[], string])[] = [
  ["input", ["1 broken", "2", "3"], ".XX"],
  ["question", ["1", `2 ${POISON}`, "3", "4"], ".XXX"],
  ["many", [POISON, ...MANY], "X".repeat(48)],
  ["result", ["1 refund leak", "2"], "XX"],
  ["roles", ["1 pay", "2", "3"], ".XX"],
  ["minute", [...LONG, "4"], "..XX"],
  ["context", [...LONG, "4"], "..XX"],
  ["large", ["1 refund read"], "X"],
];

export async function continueStuckChats(storage: Storage): Promise<void> {
  await using old = await startNode<typeof start>("0.6.0", PROGRAM, storage);
  for (const [user, texts, outcomes] of STUCK) {
    assert.equal(await old.host.ask(user, ...texts), outcomes, user);
  }
  // The summary of this open answer has failed with a refusal that only today knows.
  await old.host.ask("summary", ..."1234567", "8 pay");
  assert.equal(await old.host.summaryCount(), 1);
  // These answers use `generateText`, which throws. Only today saves their tools then.
  assert.equal(await old.host.ask("failed", "1 refund leak"), "X");
  assert.equal(await old.host.ask("open", "1 pay leak"), ".");
  await old.host.leave();

  await using today = await startNode<typeof start>("today", PROGRAM, storage);
  await today.host.finish("summary");
  assert.equal(await today.host.summaryCount(), 0);
  for (const [user] of STUCK) assert.equal(await today.host.ask(user, "1 refund"), ".", user);
  assert.deepEqual((await today.host.lines("question")).slice(0, 5), [
    "1",
    "ok",
    "3",
    "4",
    "1 refund",
  ]);
  assert.deepEqual(await today.host.runs("result"), []);
  assert.deepEqual(await today.host.runs("large"), []);
  assert.equal(await today.host.ask("summary", `9 ${POISON}`, "10 pay"), "X.");
  assert.deepEqual((await today.host.lines("many")).slice(0, 48), [...MANY, "1 refund"]);
  await assert.rejects(today.host.retry("failed"), /Computer says no/);
  await today.host.retry("failed", "accepting");
  assert.deepEqual(await today.host.runs("failed"), []);
  await assert.rejects(today.host.finish("open"), /Computer says no/);
  assert.deepEqual(await today.host.runs("open"), ["pay 1", "leak 1"]);
  await today.host.leave();

  await using back = await startNode<typeof start>("0.6.0", PROGRAM, storage);
  // It replays the open answer and runs its tool, but sends the refused question again.
  await assert.rejects(back.host.finish("summary"), /Computer says no/);
  assert.deepEqual(await back.host.runs("summary"), ["pay 10"]);
  await back.host.retry("open", "accepting");
  assert.equal(await back.host.ask("open", "1 pay leak"), ".");
  assert.deepEqual(await back.host.runs("open"), []);
  assert.equal(await back.host.ask("context", "6"), ".");
  assert.equal(await back.host.ask("large", "6"), ".");
}
