/** A support agent, written with LangGraph. */

import { tool } from "@langchain/core/tools";
import { interrupt, MessagesAnnotation, START, StateGraph } from "@langchain/langgraph";
import { ToolNode, toolsCondition } from "@langchain/langgraph/prebuilt";
import { ChatOpenAI } from "@langchain/openai";
import * as pul from "@pulsing/core";
import { z } from "zod";
import { pay } from "../bank.ts";
import { apiKey, baseURL, modelName } from "../settings.ts";
import { start } from "../terminal.ts";
import { runGraph, step } from "./durable.ts";

const refund = tool((input, { toolCall }) => {
  if (input.dollars > 100 && interrupt(input) !== true) return "The refund was not approved.";
  return step("refund", (attempt) => pay(input, attempt), { key: toolCall?.id });
}, {
  name: "refund",
  description: "Pays money back to the customer",
  schema: z.object({ order: z.string(), dollars: z.number() }),
});

// The step repeats a failed call, so the client need not.
const model = new ChatOpenAI(modelName, { apiKey, configuration: { baseURL }, maxRetries: 0 })
  .bindTools([refund]);

const graph = new StateGraph(MessagesAnnotation)
  .addNode("agent", async ({ messages }) => {
    return { messages: [await step("model", ({ signal }) => model.invoke(messages, { signal }))] };
  })
  .addNode("tools", new ToolNode([refund]))
  .addEdge(START, "agent")
  .addConditionalEdges("agent", toolsCondition)
  .addEdge("tools", "agent");

const Refunds = pul.workflow("refunds", async (run, message: string) => {
  const { messages } = await runGraph(run, graph, { messages: [message] });
  return messages.at(-1)?.text;
}, { version: 1 });

await start(Refunds);
