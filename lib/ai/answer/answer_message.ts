/**
 * Builds the message that an AI agent's workflow saves as its answer, from the AI SDK's chunks, as
 * a client would. It also removes or completes the unfinished parts that a model would refuse when
 * it later gets the message as history. For example, a tool call that was stopped gets an error as
 * its result, since providers refuse a call without one.
 */

import {
  asSchema,
  createUIMessageStream,
  type DynamicToolUIPart,
  isDataUIPart,
  isToolUIPart,
  type ToolUIPart,
  type UIMessage,
  type UIMessageChunk,
  uiMessageChunkSchema,
} from "ai";

type Part = UIMessage["parts"][number];

/**
 * The error text of a tool call that was stopped, or that nobody has answered. The model reads it.
 */
export const NO_RESULT = "The answer has ended before this call had a result.";

/** Builds the message that a client would build from the same chunks. */
export async function messageOf(id: string, chunks: readonly UIMessageChunk[]): Promise<UIMessage> {
  const ended = Promise.withResolvers<UIMessage>();
  await createUIMessageStream({
    execute: ({ writer }) => withoutOrphans(chunks).forEach((chunk) => writer.write(chunk)),
    onEnd: ({ responseMessage }) => ended.resolve(responseMessage),
  }).pipeTo(new WritableStream());
  return { ...await ended.promise, id };
}

/** Leaves out the chunks of parts that have no start chunk. The SDK would throw at those. */
function withoutOrphans(chunks: readonly UIMessageChunk[]): UIMessageChunk[] {
  const texts = new Set<string>();
  const thoughts = new Set<string>();
  /** The calls of tools by their ids, each with the id of its latest approval. */
  const calls = new Map<string, string | undefined>();
  return chunks.filter((chunk) => {
    const open = chunk.type.startsWith("text") ? texts : thoughts;
    switch (chunk.type) {
      case "text-start":
      case "reasoning-start":
        open.add(chunk.id);
        return true;
      case "text-delta":
      case "reasoning-delta":
        return open.has(chunk.id);
      case "text-end":
      case "reasoning-end":
        return open.delete(chunk.id);
      case "tool-input-start":
      case "tool-input-available":
      case "tool-input-error":
        calls.set(chunk.toolCallId, undefined);
        return true;
      case "tool-input-delta":
        return false; // the whole input follows
      case "tool-approval-request":
        if (calls.has(chunk.toolCallId)) calls.set(chunk.toolCallId, chunk.approvalId);
        return calls.has(chunk.toolCallId);
      case "tool-approval-response":
        return calls.values().some((id) => id === chunk.approvalId);
      case "reset-step":
        for (const begun of [texts, thoughts, calls]) begun.clear();
        return true;
      default:
        return !isToolResult(chunk) || calls.has(chunk.toolCallId);
    }
  });
}

/** Whether a chunk has the output, the error or the denial of a call. */
export function isToolResult(
  chunk: UIMessageChunk,
): chunk is Extract<UIMessageChunk, { type: `tool-output-${string}` }> {
  return chunk.type.startsWith("tool-output-");
}

/**
 * Returns a copy of a message that can be given to a model. Open parts are ended, and a round
 * without content keeps only the parts that are never sent to a model.
 */
export function fitForModel<Message extends UIMessage>(message: Message): Message {
  const rounds: Part[][] = [[]];
  for (const part of message.parts.flatMap(closed)) {
    if (part.type === "step-start") rounds.push([]);
    rounds.at(-1)?.push(part);
  }
  const parts = rounds.flatMap((round) =>
    round.some(isContent) ? round : round.filter(isDisplayOnly)
  );
  return { ...message, parts };
}

/** Ends a part that is still open. Returns no part if a model could not use it. */
function closed(part: Part): Part[] {
  if (part.type === "text" && part.text === "") return [];
  if (part.type === "text" || part.type === "reasoning") return [{ ...part, state: "done" }];
  return isToolUIPart(part) ? closedCall(part) : [part];
}

/** Marks a tool call without a result as failed. Returns no part if a model could not use it. */
export function closedCall(part: ToolUIPart | DynamicToolUIPart): Part[] {
  if (part.state === "output-denied") return [part];
  const call = { ...part };
  // The SDK allows only a granted approval on a call that has an output or an error.
  if (!call.approval?.approved) delete call.approval;
  if (call.state === "output-error") return [call];
  if (call.state === "output-available" && !call.preliminary) return [call];
  // Only the provider can write the result of its own tool.
  if (call.state === "input-streaming" || call.providerExecuted) return [];
  const bare = { ...call, output: undefined, preliminary: undefined };
  return [{ ...bare, state: "output-error", errorText: NO_RESULT } as Part]; // no approval is open
}

/**
 * Whether a part counts as content. Providers refuse a round with only reasoning or white space.
 */
export function isContent(part: Part): boolean {
  if (part.type === "text") return part.text.trim() !== "";
  return !isDisplayOnly(part) && !["step-start", "reasoning", "reasoning-file"].includes(part.type);
}

/** Whether a part is only displayed, and never sent to a model. */
function isDisplayOnly(part: Part): boolean {
  return isDataUIPart(part) || part.type === "source-url" || part.type === "source-document";
}

/** Whether the SDK's schema accepts a value as a chunk of a UI message. */
export async function isChunk(value: unknown): Promise<boolean> {
  const verdict = await asSchema(uiMessageChunkSchema).validate?.(value);
  return verdict?.success === true;
}
