import type { StdioConfig } from "@ai-sdk/mcp/mcp-stdio";
import type { BaseChatModel } from "@langchain/core/language_models/chat_models";

export { z } from "zod";
export { runGraph, step } from "../../../examples/frameworks/langgraph/durable.ts";
export { inSteps, runAgent } from "../../../examples/frameworks/openai_agents/durable.ts";

export declare const server: StdioConfig;
export declare const model: BaseChatModel;
export declare const bank: { refund(order: string, options: { key: string }): Promise<string> };
export declare const mail: { send(text: string): Promise<void> };
