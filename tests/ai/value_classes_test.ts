/** Instances of declared classes in the results of tools. */

import assert from "node:assert/strict";
import * as ai from "ai";
import { durable } from "../../lib/ai/mod.ts";
import { countValues, sizeOf } from "../../lib/ai/history/json.ts";
import type { ModelRequest } from "../../lib/ai/model_parts.ts";
import { isSameData } from "../../lib/ai/plain_data.ts";
import { test } from "../harness.ts";
import { declareBox, opened } from "../wire/declared_classes.ts";
import { Rig } from "../workflow/rig.ts";
import { agent, inputSchema, Site } from "./chat/site.ts";
import { scripted } from "./script.ts";

/** What the model has got from its tools. */
function outputsIn({ prompt }: ModelRequest): unknown[] {
  return prompt.flatMap((message) => message.role === "tool" ? message.content : [])
    .map((part) => part.type === "tool-result" && part.output);
}

function outputsOf(messages: readonly ai.UIMessage[]): unknown[] {
  return messages.flatMap(({ parts }) => parts.filter(ai.isToolUIPart)).map(({ output }) => output);
}

/** Runs an agent with one tool, replays it after a crash, and returns what each part has got. */
async function runAndReplay(tool: ai.Tool, inWorkflow: "find"[] = []) {
  const { model, requests } = scripted((turn) => turn === 0 ? [["find"]] : ["done"]);
  const outputs: unknown[] = [];
  const body = async (run: Parameters<typeof durable>[0]) => {
    const settings = durable(run, { model, tools: { find: tool }, inWorkflow });
    const stopWhen = ai.isStepCount(2);
    const { steps } = await ai.generateText({ ...settings, prompt: "Hi", stopWhen });
    outputs.push(steps[0]!.toolResults[0]!.output);
    await run.waitFor("end");
  };
  await using rig = await Rig.start(body);
  await rig.started();
  await rig.cluster.advance(1_000);
  await rig.crash(body);
  await rig.at().send("end");
  await rig.at().result();
  assert.equal(outputs.length, 2);
  const { steps } = await rig.at().status({ values: true });
  const stored = steps.find(({ name }) => name.startsWith("find"))!.value;
  return { outputs, stored, forModel: outputsIn(requests[1]!)[0] };
}

for (const inWorkflow of [[], ["find" as const]]) {
  const mode = inWorkflow.length > 0 ? "in the workflow" : "as a step";

  test(`durable: code gets a tool's instance, and the model its plain form (${mode})`, async () => {
    const { Box } = declareBox();
    Object.assign(Box.prototype, { toJSON: () => "not the data" });
    const execute = () => [new Box(250n), new Box(new Set([new Box("a")]))];
    const seen = await runAndReplay(ai.tool({ inputSchema, execute }), inWorkflow);
    for (const output of [...seen.outputs, seen.stored]) {
      assert.equal(opened((output as unknown[])[0]), 250n);
    }
    assert.deepEqual(seen.forModel, { type: "json", value: ["250", ["a"]] });
  });

  test(`durable: a URL or a value of Temporal is stored as text (${mode})`, async () => {
    const times = typeof Temporal === "undefined" ? [] : [Temporal.PlainDate.from("2020-01-01")];
    const values = [new URL("https://a.invalid/"), ...times];
    const seen = await runAndReplay(ai.tool({ inputSchema, execute: () => values }), inWorkflow);
    assert.deepEqual(seen.stored, values.map(String));
    assert.deepEqual(seen.forModel, { type: "json", value: values.map(String) });
  });
}

test("durable: a subclass of Date in a tool's result is stored as JSON shows it", async () => {
  class ZonedDate extends Date {
    override toJSON() {
      return "1970-01-01T09:00:00+09:00";
    }
  }
  const execute = () => [new ZonedDate(0), new Date(0)];
  const seen = await runAndReplay(ai.tool({ inputSchema, execute }));
  assert.deepEqual(seen.stored, ["1970-01-01T09:00:00+09:00", new Date(0)]);
});

test("durable: a subclass of Array in a tool's result is stored as a plain list", async () => {
  class Rows extends Array<number> {
    sum() {}
  }
  const seen = await runAndReplay(ai.tool({ inputSchema, execute: () => Rows.of(1, 2) }));
  assert.deepEqual(seen.stored, [1, 2]);
});

test("chat: the model and the page get plain forms, in this answer and in later ones", async () => {
  const { Box } = declareBox();
  const tools = {
    price: ai.tool({ inputSchema, execute: () => ({ price: new Box(250) }) }),
    id: ai.tool({ inputSchema, execute: () => new Box("a1") }),
    own: ai.tool({
      inputSchema,
      execute: () => new Box(7),
      toModelOutput: ({ output }) => ({ type: "json", value: [output.read(), output] as never }),
    }),
  };
  const answer = agent({ go: [["price"], ["id"], ["own"]] }, tools);
  await using site = await Site.start(answer);
  const page = await site.open();
  await page.sendMessage({ text: "go" });
  await site.restart();
  await site.handle.send("again");
  for (const request of answer.requests.slice(1)) {
    assert.deepEqual(outputsIn(request), [
      { type: "json", value: { price: 250 } },
      { type: "text", value: "a1" },
      { type: "json", value: [7, 7] },
    ]);
  }
  assert.equal(answer.requests.length, 3);
  for (const messages of [page.messages, await site.get("/1")]) {
    assert.deepEqual(outputsOf(messages), [{ price: 250 }, "a1", 7]);
  }
  assert.equal(opened(outputsOf(await site.handle.messages())[1]), "a1");
  assert.deepEqual(site.warnings.filter((text) => text.includes("valueClass")), []);
});

test("chat: an instance is measured and compared by its data", () => {
  const { Box } = declareBox();
  const data = { rows: Array.from({ length: 100 }, (_, n) => n) };
  assert.equal(sizeOf([new Box(data)]), sizeOf([data]));
  assert.equal(countValues([new Box(data)]), countValues([data]));
  assert.ok(isSameData(new Box(data), new Box({ ...data })));
  assert.ok(!isSameData(new Box(1), new Box(2)));
  assert.ok(!isSameData(new URL("https://a.invalid"), new URL("https://b.invalid")));
});
