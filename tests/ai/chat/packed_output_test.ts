/** The run of a chat packs its output when it has ended for good, and readers see no difference. */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import * as ai from "ai";
import { servicesOf } from "../../../lib/services/entity/entity.ts";
import { sleep } from "../../../lib/base/platform/clock.ts";
import { test } from "../../harness.ts";
import { proseInDeltas } from "../prose.ts";
import type { Line } from "../script.ts";
import { agent, failing, inputSchema, question, Site } from "./site.ts";

const TOOLS = { pay: ai.tool({ inputSchema, needsApproval: true, execute: () => "paid" }) };

/** A chat whose answer to "talk" streams some characters over some seconds. */
async function talking(length: number, seconds: number) {
  const deltas = await proseInDeltas(length);
  const pause = () => sleep(servicesOf(undefined).clock, 1_000 * seconds / deltas.length);
  const talk: Line[] = [
    { type: "text-start", id: "0" },
    ...deltas.flatMap((delta) => [delta, pause]),
    { type: "text-end", id: "0" },
  ];
  const lines = { talk, fail: ["So far", failing(400)], pay: ["One moment", ["pay"] as [string]] };
  return await Site.start(agent(lines, TOOLS));
}

/** Posts a question, and returns the run of its answer with its id. */
async function ask(site: Site, text: string) {
  await (await site.post(question(text))).body!.cancel();
  await site.cluster.advance(1);
  const id = ["ann", "1", (await site.handle.messages()).at(-1)!.id];
  return { id, run: site.chat.workflow.at(id) };
}

/** How many items the storage has for the output of a run. */
async function itemCount(site: Site, id: string[]): Promise<number> {
  const { system } = site.cluster.nodes[0]!;
  const host = (await system.resolve("system/entities/workflow-c")).asAny();
  const { collections } = await host.inspect(id);
  const { first, length } = collections.find(({ name }: { name: string }) => name === "emitted");
  return length - first;
}

test("after 40 streamed answers the runs take at most four times the text", async () => {
  await using site = await talking(2_000, 5);
  for (let count = 0; count < 40; count++) {
    await site.cluster.run(site.handle.send("talk"));
  }
  const { length } = Buffer.concat(await Array.fromAsync(site.chat.workflow.export()));
  const ratio = length / (40 * 2_004);
  assert.ok(ratio <= 4, `the runs take ${ratio} times the text`);
}, { tier: "slow" });

test("a packed output has the events that a live reader got, from each index on", async () => {
  await using site = await talking(400, 2);
  const { id, run } = await ask(site, "talk");
  const live = await site.cluster.run(Array.fromAsync(run.output()));
  assert.ok(live.length > 10);
  assert.equal(await itemCount(site, id), 1);
  await site.restart();
  const again = site.chat.workflow.at(id);
  assert.equal((await again.status()).outputLength, live.length);
  for (let from = 0; from <= live.length; from++) {
    assert.deepEqual(await Array.fromAsync(again.output({ from })), live.slice(from));
  }
});

test("a reader that is behind when the output is packed gets each event once", async () => {
  await using site = await talking(4_000, 40);
  const { id, run } = await ask(site, "talk");
  const reader = run.output()[Symbol.asyncIterator]();
  const first = await site.cluster.run(reader.next());
  await site.cluster.run(run.result());
  assert.equal(await itemCount(site, id), 1);
  const rest = await Array.fromAsync({ [Symbol.asyncIterator]: () => reader });
  assert.deepEqual([first.value, ...rest], await Array.fromAsync(run.output()));
});

test("an output is packed after a stop, and after a replay on another instance", async () => {
  await using site = await talking(400, 10);
  const stopped = await ask(site, "talk");
  await site.cluster.advance(2_000);
  await site.cluster.run(site.handle.stop());
  await site.cluster.advance(1_000);
  assert.equal(await itemCount(site, stopped.id), 1);

  const { id } = await ask(site, "pay");
  await site.restart();
  await site.handle.approve((await site.handle.approvals())[0]!.id, true);
  const approved = site.chat.workflow.at(id);
  await site.cluster.run(approved.result());
  assert.equal(await itemCount(site, id), 1);
  assert.match(JSON.stringify(await Array.fromAsync(approved.output())), /One .*"paid"/);
});

test("the output of a failed run stays as it is, since a retry goes on with it", async () => {
  await using site = await talking(0, 0);
  const { id, run } = await ask(site, "fail");
  await assert.rejects(site.cluster.run(run.result()));
  assert.equal(await itemCount(site, id), (await run.status()).outputLength);
});

test("an output of over 512 KiB is not kept in memory for packing", async () => {
  await using site = await Site.start(agent({ long: ["a".repeat(600_000)] }));
  const { id, run } = await ask(site, "long");
  await site.cluster.run(run.result());
  assert.equal(await itemCount(site, id), (await run.status()).outputLength);
});
