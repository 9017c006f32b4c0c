/** Runs the recipes of docs/agent_recipes.md on a simulated cluster. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import * as agents from "@openai/agents";
import OpenAI from "openai";
import { z } from "zod";
import * as pul from "../../mod.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import { test } from "../harness.ts";
import { ROOT } from "../tools/source_file.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { DAY, never } from "../workflow/rig.ts";

const PAGE = readFileSync(`${ROOT}docs/agent_recipes.md`, "utf8").replaceAll("\r\n", "\n");

agents.setTracingDisabled(true);

/** The block that has `words`, as a function. It gets its imports and free names from `scope`. */
async function recipe(words: string, scope: object) {
  const blocks = [...PAGE.matchAll(/^```ts.*\n([^]*?)^```$/gm)].map(([, code]) => code!);
  const code = blocks.find((block) => block.includes(words))!;
  assert.ok(code.trimEnd().split("\n").length <= 20);
  const body = code.replace(/^import .*\n/gm, "");
  await using folder = await temporaryFolder();
  const file = join(folder.path, "recipe.ts");
  writeFileSync(file, `export async function main(pul, { ${Object.keys(scope)} }) {\n${body}}`);
  const { main } = await import(pathToFileURL(file).href);
  return (system: pul.ActorSystem): Promise<void> => main(boundTo(system), scope);
}

/** Without `system`, a declaration would hold for every node, also in later tests. */
function boundTo(system: pul.ActorSystem) {
  return {
    ...pul,
    workflow: (name: string, body: () => unknown) => pul.workflow(name, body, { system }),
    entity: (cls: new () => object, options: object) => pul.entity(cls, { ...options, system }),
  };
}

test("the recipe for @openai/agents goes on after a crash, and stops at a cancel", async () => {
  let requests = 0;
  const fetch = (_url: unknown, init?: RequestInit) => {
    requests++;
    const { role, content } = JSON.parse(String(init?.body)).messages.at(-1);
    const call = { id: "1", type: "function", function: { name: "look", arguments: "{}" } };
    const message = role === "tool" ? { content: `It is ${content}` } : { tool_calls: [call] };
    const choices = [{ message: { role: "assistant", ...message } }];
    return Promise.resolve(Response.json({ id: "1", choices }));
  };
  const model = new agents.OpenAIChatCompletionsModel(new OpenAI({ apiKey: "none", fetch }), "m");
  let looks = 0;
  const execute = () => ++looks === 2 ? "sunny" : never();
  const tools = [agents.tool({ name: "look", description: "", parameters: z.object({}), execute })];
  const { Agent, Runner, Usage } = agents;
  const declare = await recipe("@openai/agents", { model, tools, Agent, Runner, Usage });
  await using cluster = await TestCluster.start(2, {
    logger: pul.silentLogger,
    onStart: ({ index, system }) => index === 1 && declare(system),
  });
  await cluster.advance(1_000);
  const runOf = (id: string) => pul.workflow("support").at(id, { system: cluster.at(0).system });

  await runOf("crashed").start("The weather?");
  await cluster.until(() => looks === 1);
  cluster.kill(1);
  await cluster.restart(1);
  assert.deepEqual([await runOf("crashed").result(), requests], ["It is sunny", 2]);

  await runOf("cancelled").start("The weather?");
  await cluster.until(() => looks === 3);
  await runOf("cancelled").cancel();
  await assert.rejects(runOf("cancelled").result());
  assert.deepEqual([(await runOf("cancelled").status()).state, requests], ["cancelled", 3]);
});

test("the recipe for a nightly run starts one run each night, also after a restart", async () => {
  const nights: unknown[] = [];
  const enable = await recipe("class Nightly", { Report: pul.workflow("report") });
  await using cluster = await TestCluster.start(1, {
    async onStart({ system }) {
      pul.workflow("report", (run) => run.step("write", () => nights.push(run.id)), { system });
      await enable(system);
    },
  });
  await cluster.skip(DAY);
  cluster.kill(0);
  await cluster.restart(0);
  await cluster.skip(2 * DAY);
  assert.deepEqual(nights, ["2000-01-01", "2000-01-02", "2000-01-03"]);
});
