/**
 * Checks that summaries in portions, and cuts for a small model, pass between two versions.
 *
 * @module
 */

import assert from "node:assert/strict";
import type { UIMessage } from "ai";
import { question, reply } from "../../../ai/chat/site.ts";
import { startNode, type Version } from "../node_process.ts";
import type { Storage } from "../stateful_host.ts";
import type { start } from "./small_chat_host.ts";

const PROGRAM = new URL("./small_chat_host.ts", import.meta.url);
const WINDOW = { small: 2_500, large: 100_000 };
/** With this many, a chat at today's node is likely to have its run at the other. */
const GUESTS = ["a", "b", "c", "d", "e", "f"];

/** Each version replays the open answers of the other, which wait for an approval. */
export async function shareSmallChats(release: Version, storage: Storage): Promise<void> {
  await using old = await startNode<typeof start>(release, PROGRAM, storage, [], WINDOW.large);
  await old.host.begin("early", turns(14));
  await old.host.begin("removed", turns(6));
  await old.host.finish("removed");
  await old.host.remove("removed", "q0");
  await using today = await startNode<typeof start>(
    "today",
    PROGRAM,
    storage,
    [old.addr],
    WINDOW.small,
  );
  await old.host.awaitHost(await today.host.nodeId());
  await today.host.awaitHost(await old.host.nodeId());
  for (const user of GUESTS) await today.host.begin(user, turns(14));
  await old.host.leave();
  for (const user of ["early", ...GUESTS]) {
    assert.equal(await today.host.finish(user), "summaries 1, questions 3");
  }

  await today.host.begin("removed", []);
  assert.equal(await today.host.finish("removed"), "summaries 1, questions 3");
  await today.host.begin("late", turns(14));
  assert.equal(await today.host.finish("late"), "summaries 3, questions 3");
  await today.host.begin("cut", turns(4));
  assert.equal(await today.host.finish("cut"), "summaries 0, questions 3");
  await today.host.begin("open", turns(4));

  await using back = await startNode<typeof start>(
    release,
    PROGRAM,
    storage,
    [today.addr],
    WINDOW.large,
  );
  await today.host.awaitHost(await back.host.nodeId());
  await today.host.leave();
  assert.equal(await back.host.finish("open"), "summaries 0, questions 5");
  await back.host.begin("cut", []);
  assert.equal(await back.host.finish("cut"), "summaries 0, questions 6");
}

/** One version summarizes in three portions, and leaves the answer open. The other finishes it. */
export async function continuePortions(
  writer: Version,
  reader: Version,
  storage: Storage,
): Promise<void> {
  await using first = await startNode<typeof start>(writer, PROGRAM, storage, [], WINDOW.small);
  await first.host.begin("open", turns(14));
  await first.host.leave();
  await using second = await startNode<typeof start>(reader, PROGRAM, storage, [], WINDOW.small);
  assert.equal(await second.host.finish("open"), "summaries 3, questions 3");
}

/** Makes turns of about 1 000 characters as JSON. */
function turns(count: number): UIMessage[] {
  return Array.from({ length: count }, (_, at) => [
    question(`q${at}`),
    reply(`a${at}`, ".".repeat(900)),
  ]).flat();
}
