/** Routers and models of the releases work with those of today. */

import assert from "node:assert/strict";
import OpenAI from "openai";
import { hostOf } from "../../../lib/actors/system/services/service_host.ts";
import { eventually, runtime } from "../../harness.ts";
import { Gate, Replica } from "../../system/replica.ts";
import { isLong } from "../../tools/test_length.ts";
import { startNode } from "./node_process.ts";
import { releasesSince, test } from "./release.ts";
import { start } from "./router_host.ts";

const PROGRAM = new URL("./router_host.ts", import.meta.url);

for (const release of releasesSince("0.2.0")) {
  for (const router of isLong || runtime === "deno" ? ["today", release] as const : []) {
    const model = router === "today" ? release : "today";
    test(`a router of ${router} serves a model on a node of ${model}`, async () => {
      await using old = await startNode<typeof start>(release, PROGRAM, []);
      const today = await start([old.addr]);
      await using system = today.system;
      await (router === "today" ? old.host : today).serve();
      const baseURL = `http://${router === "today" ? system.addr : old.addr}/v1`;
      await useModel(new OpenAI({ baseURL, apiKey: "unused", maxRetries: 0 }));
    });
  }
}

test("a restart on a node of today is avoided by today's router, and awaited by that of 0.3.0", async () => {
  await using old = await startNode<typeof start>("0.3.0", PROGRAM, []);
  await using system = (await start([old.addr])).system;
  const embedAt = async (addr: string | undefined) => {
    const client = new OpenAI({ baseURL: `http://${addr}/v1`, apiKey: "unused", maxRetries: 0 });
    return (await client.embeddings.create({ model: "parrot", input: "a" })).data[0]?.embedding;
  };
  const name = "services/parrot";
  const gate = await system.spawnClass(Gate);
  const replica = await system.spawnClass(Replica, { name, args: [7, gate] });
  await eventually(() => embedAt(old.addr));
  await gate.close();
  await assert.rejects(replica.fail());
  const waiting = embedAt(old.addr);
  await eventually(() => hostOf(system).node.cellAt(name)?.mailboxLength === 1);
  await old.host.serve();
  await eventually(async () => (await system.resolving().list(name)).length === 2);
  for (let n = 0; n < 4; n++) assert.deepEqual(await embedAt(system.addr), [1, 0.5]);
  await gate.open();
  assert.deepEqual(await waiting, [7]);
});

async function useModel(client: OpenAI): Promise<void> {
  const model = "parrot";
  const ask = (content: string) => ({ model, messages: [{ role: "user" as const, content }] });
  const whole = await eventually(() => client.chat.completions.create(ask("hi")), {
    timeoutMs: 60_000,
  });
  assert.equal(whole.choices[0]?.message.content, "You said: hi");
  assert.equal(whole.usage?.total_tokens, 7);

  const tools = [{ type: "function" as const, function: { name: "look" } }];
  const streamed = await client.chat.completions.stream({ ...ask("go"), tools }).finalMessage();
  assert.equal(streamed.content, "You said: go");
  const calls = streamed.tool_calls?.map((call) =>
    call.type === "function" && [call.function.name, call.function.arguments]
  );
  assert.deepEqual(calls, [["look", '{"at":1}']]);

  const response = await client.responses.create({ model, input: "again" });
  assert.equal(response.output_text, "You said: again");
  const { data } = await client.embeddings.create({ model, input: ["a", "abc"] });
  assert.deepEqual(data.map(({ embedding }) => embedding), [[1, 0.5], [3, 0.5]]);
  await assert.rejects(client.chat.completions.create(ask("refuse")), {
    status: 400,
    message: /too long/,
  });
}
