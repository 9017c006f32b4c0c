/** A support desk of three agents, written with the OpenAI Agents SDK. */

import * as agents from "@openai/agents";
import * as pul from "@pulsing/core";
import { z } from "zod";
import { pay } from "../bank.ts";
import { apiKey, baseURL, modelName as model } from "../settings.ts";
import { start } from "../terminal.ts";
import { inSteps, runAgent, step } from "./durable.ts";

const provider = new agents.OpenAIProvider({ baseURL, apiKey, useResponses: false });
agents.setDefaultModelProvider(inSteps(provider));
agents.setTracingDisabled(true); // each replay would send its trace to OpenAI again

const refund = agents.tool({
  name: "refund",
  description: "Pays money back to the customer",
  parameters: z.object({ order: z.string(), dollars: z.number() }),
  needsApproval: (_context, { dollars }) => Promise.resolve(dollars > 100),
  execute: (input) => step("refund", (attempt) => pay(input, attempt)),
  errorFunction: null, // a failure ends the agent, instead of going to its model
});

const billing = new agents.Agent({
  name: "billing",
  instructions: "Refund what the customer asks for.",
  model,
  tools: [refund],
});

const complaints = new agents.Agent({
  name: "complaints",
  instructions: "Settle the complaint, with a refund if that is fair.",
  model,
  tools: [refund],
});

const frontDesk = new agents.Agent({
  name: "front desk",
  instructions: "Hand refunds over to billing. Have complaints settled, and report the outcome.",
  model,
  handoffs: [billing],
  tools: [complaints.asTool({ toolDescription: "Settles a complaint" })],
});

const Support = pul.workflow("support", (run, message: string) => {
  return runAgent(run, frontDesk, message);
}, { version: 1 });

await start(Support);
