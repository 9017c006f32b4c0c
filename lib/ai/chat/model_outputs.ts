/**
 * Keeps what a tool's `toModelOutput` has made of its output, in the stored message.
 *
 * The history is converted before the next answer has named its tools. Without this, the model would
 * then get the outputs that were meant only for the page.
 *
 * @module
 */

import * as ai from "ai";
import { fromStored, toStored } from "../model_parts.ts";
import { toJson } from "./history.ts";

type ModelOutput = ai.ToolResultPart["output"];

/** Stands in for a tool whose output has been converted already. */
const AS_STORED = {
  inputSchema: ai.jsonSchema({}),
  toModelOutput: ({ output }: { output: ModelOutput }) => withFileUrls(output, fromStored),
};

/** Adds the field `modelOutput` to the calls of tools that have `toModelOutput`. */
export async function withModelOutputs(
  message: ai.UIMessage,
  tools: Readonly<Record<string, ai.Tool>>,
): Promise<ai.UIMessage> {
  const parts = message.parts.map(async (part) => {
    if (!ai.isToolUIPart(part) || part.state !== "output-available") return part;
    const tool = tools[ai.getToolName(part)];
    if (tool?.toModelOutput === undefined) return part;
    const { toolCallId, input, output } = part;
    try {
      const modelOutput = await tool.toModelOutput({ toolCallId, input, output });
      return { ...part, modelOutput: withFileUrls(modelOutput, toStored) };
    } catch {
      // The same error has failed the answer, whose text must still be saved.
      return { ...part, modelOutput: { type: "error-text", value: "The result is unreadable" } };
    }
  });
  return { ...message, parts: await Promise.all(parts) };
}

/** Returns a stored message as the page knows it. */
export function withoutModelOutputs(message: ai.UIMessage): ai.UIMessage {
  const parts = message.parts.map((part) => {
    const { modelOutput: _, ...shown } = Object(part);
    return shown;
  });
  return { ...message, parts };
}

/** Converts stored messages as the SDK would with the tools that they have called. */
export async function toModelMessages(messages: ai.UIMessage[]): Promise<ai.ModelMessage[]> {
  const converted = messages.map((message) => {
    const tools: ai.ToolSet = {};
    const parts = message.parts.map((part) => {
      if (!ai.isToolUIPart(part)) return part;
      const { modelOutput, ...shown } = Object(part);
      const call = JSON.parse(toJson(shown)); // the SDK throws at a bigint
      if (modelOutput === undefined) return call;
      tools[ai.getToolName(part)] = AS_STORED;
      return { ...call, output: modelOutput };
    });
    return ai.convertToModelMessages([{ ...message, parts }], { tools });
  });
  return (await Promise.all(converted)).flat();
}

function withFileUrls(output: ModelOutput, convert: typeof toStored): ModelOutput {
  return output.type === "content" ? { ...output, value: output.value.map(convert) } : output;
}
