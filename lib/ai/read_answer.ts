/** `readAnswer`: the end of a `streamText` in a workflow. */

import * as ai from "ai";
import { callback, checkOptions, type OptionTable, text } from "../options.ts";
import type { StepContext, WorkflowContext } from "../workflow/workflow_types.ts";
import { denialOf } from "./approvals.ts";

// `deno doc` would ask for the types of the SDK to be exported if they were named directly.
/** @internal */
type ToolSet = ai.ToolSet;
/** @internal */
type UIMessage = ai.UIMessage;
/** @internal */
type TextStreamPart<Tools extends ToolSet> = ai.TextStreamPart<Tools>;

/**
 * The options of {@link readAnswer}.
 *
 * @typeParam Message The type of the UI message.
 */
export interface ReadAnswerOptions<Message extends UIMessage = UIMessage> {
  /**
   * The id of the message.
   *
   * @default the last part of the run's id, as `chatTransport` expects
   */
  readonly id?: string;
  /**
   * Stores the message, in the step `"save"`, which a cancel does not abort.
   *
   * After a failure or a cancel, it gets the calls of the model and of tools that had ended.
   */
  readonly save?: (message: Message, step: StepContext) => unknown;
}

const OPTIONS: OptionTable<ReadAnswerOptions> = { id: text, save: callback };

/**
 * Reads the result of `streamText` or `agent.stream` to its end, and returns the UI message.
 *
 * The SDK reports a failure only as a part of its stream, so a workflow that awaits `result.text`
 * could end as if it had succeeded. This function throws instead.
 *
 * @param run The first argument of the workflow.
 * @param result What the SDK has returned for the settings of `durable`.
 * @param options The id of the message, and where it is stored.
 * @throws The error of the model, or the cancel of the run. `save` has run before.
 *
 * @example Save an answer, also if the user stops it
 * ```ts
 * import * as pul from "@pulsing/core";
 * import { durable, readAnswer } from "@pulsing/core/ai";
 * import { streamText, type UIMessage } from "ai";
 * import { MockLanguageModelV4 } from "ai/test";
 * import assert from "node:assert/strict";
 *
 * const model = new MockLanguageModelV4({ doStream: () => new Promise(() => {}) });
 * const saved: UIMessage[] = [];
 * await using system = await pul.actorSystem();
 * const Answer = pul.workflow("answer", (run, prompt: string) => {
 *   const result = streamText({ ...durable(run, { model }), prompt });
 *   return readAnswer(run, result, { save: (message) => saved.push(message) });
 * }, { backend: "memory", system });
 *
 * await Answer.at("1").start("Hi");
 * await Answer.at("1").cancel();
 * await assert.rejects(Answer.at("1").result(), { kind: "cancelled" });
 * assert.deepEqual(saved.map(({ id }) => id), ["1"]);
 * ```
 */
export async function readAnswer<Tools extends ToolSet, Message extends UIMessage = UIMessage>(
  run: WorkflowContext,
  result: { readonly stream: ReadableStream<TextStreamPart<Tools>> },
  options: ReadAnswerOptions<Message> = {},
): Promise<Message> {
  checkOptions("readAnswer", options, OPTIONS);
  const { id = [run.id].flat().at(-1) ?? "", save } = options;
  const failures: unknown[] = [];
  const ended = Promise.withResolvers<Message>();
  const chunks = ai.toUIMessageStream<Tools, Message>({
    stream: result.stream.pipeThrough(withoutFailures(failures)),
    sendSources: true,
    generateMessageId: () => id,
    onEnd: ({ responseMessage }) => ended.resolve(responseMessage),
  });
  await chunks.pipeTo(new WritableStream());
  const message = await ended.promise;
  const saveStep = async (step: StepContext) => {
    await save?.(message, step); // the result of `save` is not stored
  };
  if (save !== undefined) await run.step("save", saveStep, { cancellable: false });
  run.signal.throwIfAborted();
  if (failures.length > 0) throw failures[0];
  return message;
}

/** Takes the failures out of a stream. A denied call is shown as denied, not as one that has failed. */
function withoutFailures<Tools extends ToolSet>(
  failures: unknown[],
): TransformStream<TextStreamPart<Tools>, TextStreamPart<Tools>> {
  return new TransformStream({
    transform(part, controller) {
      if (part.type === "error") failures.push(part.error);
      else if (part.type === "abort") failures.push(new DOMException(part.reason, "AbortError"));
      else for (const shown of withDenial(part)) controller.enqueue(shown);
    },
  });
}

function withDenial<Tools extends ToolSet>(part: TextStreamPart<Tools>): TextStreamPart<Tools>[] {
  const decision = part.type === "tool-error" ? denialOf(part.error) : undefined;
  if (part.type !== "tool-error" || decision === undefined) return [part];
  const { toolCallId, toolName, input } = part;
  const toolCall = { type: "tool-call", toolCallId, toolName, input };
  return [
    { type: "tool-approval-request", approvalId: decision.approvalId, toolCall },
    { type: "tool-approval-response", ...decision, toolCall },
    { type: "tool-output-denied", toolCallId, toolName },
  ] as TextStreamPart<Tools>[]; // the name and the input are those of a call of one of the tools
}
