/** `readAnswer`: the end of a `streamText` in a workflow. */

import * as ai from "ai";
import { callback, checkOptions, type OptionTable, text } from "../options.ts";
import { controlOf, SAVES } from "../workflow/run_control.ts";
import type { StepContext, WorkflowContext } from "../workflow/workflow_types.ts";
import { messageOf } from "./answer_message.ts";
import { decisionChunks, denialOf } from "./approvals.ts";
import { type RunStreams, type StreamedCall, streamsOf, weave } from "./streamed_calls.ts";
import { shownErrorText } from "./tool_errors.ts";
import { isInToolOf } from "./tool_step.ts";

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
   * After a failure or a cancel, it gets what the output has shown so far. If a retry continues
   * the answer, it is called again with the same id.
   */
  readonly save?: (message: Message, step: StepContext) => unknown;
}

/** What a stream has had. The first of `calls` holds what has come before any durable call. */
interface Reading {
  readonly calls: StreamedCall[];
  readonly failures: unknown[];
}

const OPTIONS: OptionTable<ReadAnswerOptions> = { id: text, save: callback };

/**
 * Reads the result of `streamText` or `agent.stream` to its end, and returns the UI message.
 *
 * The message has what the run's output has shown, as changed by the SDK's transforms. It can be given
 * to a model again: a call of a tool that has no result is marked as failed.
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
  const reading = await readStream(run, result.stream);
  const { failures } = reading;
  const chunks = await chunksOf(run, id, reading);
  const message = await messageOf(id, chunks) as Message; // the caller has declared the type
  const saveStep = async (step: StepContext) => {
    await save?.(message, step); // the result of `save` is not stored
  };
  const isDraft = failures.length > 0 || run.signal.aborted;
  const stepOptions = { cancellable: false, [SAVES]: isDraft ? "draft" : "result" };
  // The first failure is thrown, since a retry has to continue there.
  if (save) await run.step("save", saveStep, stepOptions).catch((error) => failures.push(error));
  run.signal.throwIfAborted();
  if (failures.length > 0) throw failures[0];
  return message;
}

async function readStream<Tools extends ToolSet>(
  run: WorkflowContext,
  stream: ReadableStream<TextStreamPart<Tools>>,
): Promise<Reading> {
  const streams = streamsOf(run);
  const { calls, failures }: Reading = { calls: [{ isShown: false, chunks: [] }], failures: [] };
  streams.readers++;
  try {
    for await (const part of stream) {
      const call = part.type === "start-step" &&
        streams.calls.get(Object(part.request).pulsingStep);
      if (call) {
        call.reader = isInToolOf(run) ? "sub-agent" : "agent";
        calls.push(call);
      }
      const { chunks = [] } = calls.at(-1) ?? {};
      if (part.type === "error") failures.push(part.error);
      else if (part.type === "abort") failures.push(new DOMException(part.reason, "AbortError"));
      else chunks.push(...convert(part, chunks, streams));
    }
  } catch (error) {
    failures.push(error);
  }
  streams.readers--;
  return { calls, failures };
}

/** Converts a part as the SDK does, except that errors and denials are as the output shows them. */
function convert<Tools extends ToolSet>(
  part: TextStreamPart<Tools>,
  earlier: readonly ai.UIMessageChunk[],
  { errorTexts }: RunStreams,
): ai.UIMessageChunk[] {
  if (part.type !== "tool-error" || part.providerExecuted) return sdkChunks(part);
  const { toolCallId, error } = part;
  if (earlier.some((one) => one.type === "tool-input-error" && one.toolCallId === toolCallId)) {
    return []; // the SDK reports an invalid call twice
  }
  const decision = denialOf(error);
  if (decision === undefined) {
    const errorText = errorTexts.get(error) ?? shownErrorText(error, { exposeErrors: false });
    return sdkChunks({ ...part, error: errorText });
  }
  const { approvalId } = decision;
  return [
    { type: "tool-approval-request", approvalId, toolCallId },
    ...decisionChunks(toolCallId, decision),
  ];
}

function sdkChunks<Tools extends ToolSet>(part: TextStreamPart<Tools>): ai.UIMessageChunk[] {
  const options = { sendStart: false, sendFinish: false, sendSources: true };
  const chunk = ai.toUIMessageChunk(part, options);
  return chunk === undefined ? [] : [chunk];
}

/** The chunks of a stream. If a page shows it, they include the rest of the output since the last answer. */
async function chunksOf(
  run: WorkflowContext,
  id: string,
  { calls: own, failures }: Reading,
): Promise<unknown[]> {
  const { calls, failed } = streamsOf(run);
  const streamed = own.flatMap(({ chunks }) => chunks);
  // An empty stream names no call, so it may belong to any that was not read.
  const isShown = streamed.length === 0
    ? calls.values().every((call) => call.isShown || call.reader !== undefined)
    : own.some((call) => call.isShown);
  if (!isShown || isInToolOf(run)) return streamed;
  const control = controlOf(run);
  const steps = control.stepsWithOutput();
  const items = steps.every((step) => calls.has(step)) ? [] : await control.takeOutput(steps);
  const chunks = [...failed.get(id) ?? [], ...weave(own, items, calls)];
  if (failures.length > 0) failed.set(id, chunks);
  else failed.delete(id);
  return chunks;
}
