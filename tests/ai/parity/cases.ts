/** Conversations that cover the options of `streamText` and `tool`. */

import { anthropic } from "@ai-sdk/anthropic";
import * as ai from "ai";
import { z } from "zod";
import type { Conversation, SdkOptions } from "./conversation.ts";
import type { Turn } from "./providers.ts";

const inputSchema = z.object({ city: z.string() });
const weather: ai.Tool = ai.tool({
  inputSchema,
  execute: ({ city }) => ({ city, rain: true }),
});
const tools = { weather };
const OSLO = { city: "Oslo" };
export const ASK: Turn = {
  thought: "I need a tool.",
  text: "Let me see.",
  calls: [["weather", OSLO]],
};
export const DONE: Turn = { text: "It is raining." };
const TWICE: Turn = { ...ASK, calls: [["weather", OSLO], ["weather", { city: "Rome" }]] };
const turns = [ASK, DONE];

const SETTINGS = {
  instructions: "Be brief",
  messages: [
    { role: "system", content: "Be kind" },
    { role: "user", content: [{ type: "file", mediaType: "image/png", data: "iVBORw0KGgo=" }] },
  ],
  allowSystemInMessages: true,
  maxOutputTokens: 4_000,
  temperature: 0.5,
  topP: 0.9,
  topK: 3,
  presencePenalty: 0.1,
  frequencyPenalty: 0.2,
  stopSequences: ["END"],
  seed: 7,
  reasoning: "low",
  headers: { "x-tenant": "a" },
  providerOptions: { openai: { store: false } },
  timeout: { firstChunkMs: 60_000, chunkMs: 60_000 },
  abortSignal: new AbortController().signal,
  streamRetries: 1,
} satisfies Partial<SdkOptions>;

const DECLARATION = {
  title: "Weather",
  description: "Says whether it rains",
  metadata: { icon: "cloud" },
  strict: true,
  inputExamples: [{ input: OSLO }],
  outputSchema: z.unknown(),
  providerOptions: { anthropic: { cacheControl: { type: "ephemeral" } } },
};

const CALLBACKS = [
  "onLanguageModelCallStart",
  "onLanguageModelCallEnd",
  "onToolExecutionStart",
  "onToolExecutionEnd",
  "onStepEnd",
  "onEnd",
  "onWarning",
] as const;
/** Their events hold the wrapped tools, or a stored error. */
const COUNTED = ["onStart", "onStepStart", "onStepError", "onError", "onAbort"] as const;

function callbacks(note: (...what: unknown[]) => void): object {
  return Object.fromEntries([
    ...CALLBACKS.map((name) => [name, (event: object) => note(name, event)]),
    ...COUNTED.map((name) => [name, () => note(name)]),
  ]);
}

/** Uses all that a provider sees or adds: settings, reasoning with signatures, and parallel calls. */
export const FULL: Conversation = {
  turns: [TWICE, DONE],
  options: (note) => ({
    ...SETTINGS,
    ...callbacks(note),
    tools: { weather: { ...weather, ...DECLARATION } as ai.Tool },
  }),
};

/** One call of a tool with more fields, and then a text. */
export function withTool(more: object, options: Partial<SdkOptions> = {}): Conversation {
  return { turns, options: () => ({ tools: { weather: { ...weather, ...more } }, ...options }) };
}

const SEARCH = {
  type: "server_tool_use",
  id: "search",
  name: "web_search",
  input: { query: "Oslo" },
};
const FOUND = {
  type: "web_search_tool_result",
  tool_use_id: "search",
  content: [{
    type: "web_search_result",
    url: "https://source.invalid",
    title: "Oslo",
    encrypted_content: "e",
  }],
};

export const CASES: Record<string, Conversation> = {
  "the choice and the order of tools": {
    turns,
    options: () => ({
      tools: { weather, other: weather, hidden: weather },
      activeTools: ["weather", "other"],
      toolOrder: ["other"],
      toolChoice: "required",
      prepareStep: ({ stepNumber }) =>
        stepNumber > 0 ? { toolChoice: "none", instructions: "End" } : {},
    }),
  },
  "a call despite toolChoice": {
    ...withTool({}, { toolChoice: "none" }),
    turns: [ASK],
    error: "AI_ToolChoiceViolationError",
  },
  "stopWhen at a tool": { ...withTool({}, { stopWhen: ai.hasToolCall("weather") }), turns: [ASK] },
  "toolCallConcurrency": { ...withTool({}, { toolCallConcurrency: 1 }), turns: [TWICE, DONE] },
  "structured output": {
    turns: [{ text: JSON.stringify(OSLO) }],
    options: (note) => ({
      output: ai.Output.object({ schema: inputSchema }) as never,
      ...callbacks(note),
    }),
  },
  "a refused request": {
    turns: [ASK, { status: 403 }], // after 400 or 404, durable repeats the request plain
    error: "AI_APICallError",
    options: (note) => ({ tools, ...callbacks(note) }),
  },
  "telemetry without contents": withTool({}, {
    telemetry: { functionId: "f", recordInputs: false, recordOutputs: false },
  }),
  "telemetry that is off": withTool({}, { telemetry: { isEnabled: false } }),
  "contexts and the callbacks of a tool": {
    turns,
    options: (note) => ({
      runtimeContext: { tenant: "a" },
      toolsContext: { weather: { unit: "mm" } } as never,
      experimental_sandbox: { description: "a sandbox" } as never,
      telemetry: { includeRuntimeContext: { tenant: true } },
      tools: {
        weather: ai.tool({
          inputSchema,
          contextSchema: z.object({ unit: z.string() }),
          description: ({ context }) => `Rain in ${context.unit}`,
          onInputStart: note,
          onInputAvailable: note,
          execute: (
            _input,
            { context, messages, toolCallId, experimental_sandbox: sandbox },
          ) => [context, messages, toolCallId, sandbox],
          toModelOutput: (call) => ({ type: "text", value: JSON.stringify(call) }),
        }),
      },
    }),
  },
  "a dynamic tool without a result": withTool({ type: "dynamic", execute: () => {} }),
  "a tool that yields": withTool({
    async *execute() {
      yield "looking";
      yield { at: new Date(0) };
    },
  }),
  "a tool that throws": {
    ...withTool({ execute: () => Promise.reject(new RangeError("No such city")) }),
    hasFailingTool: true,
  },
  "a tool that throws an object": {
    ...withTool({ execute: () => Promise.reject({ code: 7 }) }),
    hasFailingTool: true,
  },
  "a schema with a default": withTool({
    inputSchema: inputSchema.extend({ days: z.number().default(1) }),
  }),
  "a wrong input and an unknown tool": {
    ...withTool({}),
    turns: [{ calls: [["weather", { city: 1 }], ["tide", OSLO]] }, DONE],
  },
  "a rule that needs no approval": withTool({ needsApproval: () => false }),
  "a tool of the provider, with a deferred result": {
    turns: [{ ...ASK, blocks: [SEARCH] }, { ...DONE, blocks: [FOUND] }],
    options: () => ({
      tools: { weather, web_search: anthropic.tools.webSearch_20250305() as ai.Tool },
    }),
  },
  "repairToolCall": {
    ...withTool({}, {
      repairToolCall: ({ toolCall }) =>
        Promise.resolve({ ...toolCall, input: JSON.stringify(OSLO) }),
    }),
    turns: [{ calls: [["weather", { city: 1 }]] }, DONE],
  },
  "smoothStream": withTool({}, { experimental_transform: ai.smoothStream({ delayInMs: null }) }),
};

/** The SDK changes or answers these calls outside of any step, so the output does not show that. */
export const UNSHOWN: Record<string, Conversation> = {
  "a refined input": withTool({}, {
    experimental_refineToolInput: { weather: () => ({ city: "Bergen" }) },
  }),
  "the result of toolSearch": {
    turns: [{ calls: [["search", { query: "weather" }]] }, ...turns],
    options: () => ({
      tools: { search: ai.toolSearch(), weather: { ...weather, deferLoading: true } },
    }),
  },
};

/** The options that the conversations here or in the test use. */
type Compared =
  | keyof typeof SETTINGS
  | keyof typeof DECLARATION
  | typeof CALLBACKS[number]
  | typeof COUNTED[number]
  | Words<
    | "model tools prompt stopWhen activeTools toolOrder toolChoice prepareStep toolCallConcurrency"
    | "output telemetry runtimeContext toolsContext sandbox toolApproval repairToolCall include"
    | "refineToolInput transform onChunk type id args inputSchema contextSchema execute deferLoading"
    | "needsApproval onInputStart onInputAvailable toModelOutput isProviderExecuted"
    | "supportsDeferredResults"
  >;
/** The options that only the manual's list of differences covers. */
type Listed = Words<
  "maxRetries download steering toolCallers toolApprovalSecret onInputDelta replay"
>;
type Alias = Words<
  "system onFinish onStepFinish onToolCallStart onToolCallFinish includeRawChunks"
>;
type Known = Compared | Listed | Alias | "_internal";
type Words<Text> = Text extends `${infer First} ${infer Rest}` ? First | Words<Rest> : Text;

// The type check fails here when the SDK gains an option.
({}) satisfies Record<
  Exclude<keyof SdkOptions | keyof ai.Tool, Known | `experimental_${Known}`>,
  0
>;
