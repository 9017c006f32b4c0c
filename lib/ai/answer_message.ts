/** Folds chunks into a message as a page does, and closes what a model would refuse. */

import { createUIMessageStream, isToolUIPart, type UIMessage, type UIMessageChunk } from "ai";

type Part = UIMessage["parts"][number];

/** The error of a call that was stopped, or that nobody has answered. The model reads it. */
export const NO_RESULT = "The answer has ended before this call had a result.";

/** Makes a message that can be given to a model. It skips values that are not chunks of it. */
export async function messageOf(id: string, values: readonly unknown[]): Promise<UIMessage> {
  const ended = Promise.withResolvers<UIMessage>();
  await createUIMessageStream({
    execute: ({ writer }) => chunksAmong(values).forEach((chunk) => writer.write(chunk)),
    onEnd: ({ responseMessage }) => ended.resolve(responseMessage),
  }).pipeTo(new WritableStream());
  const message = await ended.promise;
  const steps: Part[][] = [[]];
  for (const part of message.parts.flatMap(closed)) {
    if (part.type === "step-start") steps.push([]);
    steps.at(-1)?.push(part);
  }
  return { ...message, id, parts: steps.flatMap(withoutLoneReasoning) };
}

/** Leaves out what the SDK would throw at: other values, and chunks of a part that has not begun. */
function chunksAmong(values: readonly unknown[]): UIMessageChunk[] {
  /** The parts that have begun, each with the id of its latest approval. */
  const begun = new Map<string, unknown>();
  return values.map(Object).filter(({ type, id, toolCallId, approvalId }) => {
    if (typeof type !== "string" || type === "tool-input-delta") return false; // the input follows
    if (type === "reset-step") begun.clear();
    if (type === "tool-approval-response") return begun.values().some((one) => one === approvalId);
    const [, kind, phase] = /^(text|reasoning)-(start|delta|end)$/.exec(type) ?? [];
    if (kind === undefined && !type.startsWith("tool-")) return true;
    const key = `${kind} ${kind ? id : toolCallId}`;
    if (phase === "start" || type.startsWith("tool-input-")) begun.set(key, null);
    if (type === "tool-approval-request" && begun.has(key)) begun.set(key, approvalId);
    return phase === "end" ? begun.delete(key) : begun.has(key);
  });
}

function closed(part: Part): Part[] {
  if (part.type === "text" && part.text === "") return [];
  if (part.type === "text" || part.type === "reasoning") return [{ ...part, state: "done" }];
  if (!isToolUIPart(part) || part.state === "output-denied") return [part];
  const call = { ...Object(part) };
  if (!call.approval?.approved) delete call.approval;
  if (part.state.startsWith("output-") && !call.preliminary) return [call];
  // Only the provider can write the result of its own tool.
  if (part.state === "input-streaming" || part.providerExecuted) return [];
  const without = { output: undefined, preliminary: undefined };
  return [{ ...call, ...without, state: "output-error", errorText: NO_RESULT }];
}

/** Providers refuse a turn that has only reasoning or white space. */
function withoutLoneReasoning(step: Part[]): Part[] {
  const rest = step.filter((part) =>
    part.type === "text" ? part.text.trim() !== "" : !/^(?:step-start|reasoning)/.test(part.type)
  );
  return rest.every(({ type }) => /^(?:data|source)-/.test(type)) ? rest : step;
}
