/**
 * A research service for several tenants. A planner splits a topic into questions, an agent answers
 * each one, and a writer sums up. The id of a run is `[tenant, name]`.
 */

import * as pul from "@pulsing/core";
import { durable } from "@pulsing/core/ai";
import { gateway } from "@pulsing/core/gateway";
import { generateText, Output, tool, ToolLoopAgent } from "ai";
import { z } from "zod";
import { model } from "./settings.ts";

const QUESTIONS = 20;
const AGENTS_PER_TENANT = 5;

/** Put your search engine here. */
const search = tool({
  description: "Searches the library",
  inputSchema: z.object({ query: z.string() }),
  execute: ({ query }) => `The library of this example is empty, and has nothing on "${query}".`,
});

/** All tenants and nodes share the provider's limits. Put those of your account here. */
const rateLimit = pul.rateLimit("model", { count: 500, tokens: 200_000, perMs: 60_000 });

/** The agents also outlast an outage of the provider of up to six hours. */
const steps = { model: { rateLimit, retryForMs: 6 * 3_600_000 } };

/** Deleting a parent leaves its children stored, so each is deleted a week after its end. */
const keepMs = 7 * 24 * 3_600_000;

export const Researcher = pul.workflow("researcher", async (run, question: string) => {
  const agent = new ToolLoopAgent({
    ...durable(run, { model, tools: { search }, steps }),
    instructions: "Search once, and then answer the question in one sentence.",
  });
  return (await agent.generate({ prompt: question })).text;
}, { version: 1, keepMs, concurrency: { key: (id) => id[0], perKey: AGENTS_PER_TENANT } });

export const Research = pul.workflow("research", async (run, topic: string) => {
  const plan = await generateText({
    ...durable(run, { model, steps, emit: false }),
    output: Output.object({ schema: z.object({ questions: z.array(z.string()) }) }),
    prompt: `Ask ${QUESTIONS} questions, as JSON, about: ${topic}`,
  });
  const questions = plan.output.questions.slice(0, QUESTIONS);
  const answers = await Promise.allSettled(
    questions.map((question, at) =>
      run.item(`${at}`).child("ask", Researcher, { args: [question] })
    ),
  );
  const findings = answers.filter((one) => one.status === "fulfilled").map(({ value }) => value);
  const report = await generateText({
    ...durable(run, { model, steps }),
    prompt: `Write a short report from these findings:\n${findings.join("\n")}`,
  });
  return report.text;
}, { version: 1 });

/** Believes the tenant that a client names. Check a session or a signed token here. */
function identify(request: Request) {
  return /^Bearer (\w{1,64})$/.exec(request.headers.get("authorization") ?? "")?.[1];
}

export const app = gateway({
  workflows: {
    research: {
      start: z.tuple([z.string().max(200)]),
      ...{ output: true, status: true, result: true, cancel: true, list: true },
    },
    researcher: ["output", "status"],
  },
  identify,
  // For `list`, the key is the prefix.
  allow: ({ user, key }) => Array.isArray(key) && key[0] === user,
});
