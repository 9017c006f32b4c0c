import type * as pul from "@pulsing/core";
import type { LanguageModel, Tool } from "ai";

export { durable } from "@pulsing/core/ai";
export { generateText, tool, type ToolSet } from "ai";
export { z } from "zod";

export declare const run: pul.WorkflowContext;
export declare const model: Exclude<LanguageModel, string>;
export declare const refund: Tool<{ order: string }, string>;
export declare const tools: { refund: typeof refund };
export declare const tickets: { id: string; prompt: string }[];
export declare const Triage: pul.Workflow<[], void>;
export declare const id: string;
export declare const Answer: pul.Workflow<[prompt: string], string>;
export declare const Researcher: pul.Workflow<[question: string], string>;
