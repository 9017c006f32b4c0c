/**
 * Emits and saves the answer of a chat whose answering function has returned a plain string,
 * instead of a stream of the AI SDK.
 *
 * @module
 */

import type { UIMessage, UIMessageChunk } from "ai";
import {
  controlOf,
  type EmittedItem,
  type InternalStepOptions,
  SAVES,
} from "../../services/workflow/run_control.ts";
import type { StepContext, WorkflowContext } from "../../services/workflow/workflow_types.ts";
import { agentOf } from "../agent_state.ts";
import { isChunk } from "./answer_chunks.ts";
import { fitForModel, messageOf } from "./answer_message.ts";

/** `[SAVES]` marks a step that only saves, and so undoes no work and prevents no retry. */
const SAVE_OPTIONS: InternalStepOptions = { cancellable: false, [SAVES]: "result" };

/**
 * The id of the message, and where it is stored. `isFromApp` says that the app's code has written
 * the text, and not a model.
 */
interface Destination {
  readonly id: string;
  save(message: UIMessage, step: StepContext, origin: { isFromApp: boolean }): Promise<void>;
}

/**
 * Emits a text and saves it in one message with what the steps have emitted, as `readAnswer` does.
 *
 * The text of a `generateText` is in the output already, so returning it does not repeat it.
 */
export async function answerWithText(
  run: WorkflowContext,
  text: string,
  { id, save }: Destination,
): Promise<UIMessage> {
  run.signal.throwIfAborted();
  const control = controlOf(run);
  const steps = control.stepsWithOutput();
  const items = steps.length > 0 ? await control.takeOutput(steps) : [];
  const emitted = await chunksIn(items);
  const isEmitted = lastTextOf(emitted) === text;
  // What a `streamText` has emitted is left out: its transforms, which may redact text, were not
  // applied to the run's output.
  const { calls } = agentOf(run).streams;
  const kept = isEmitted ? emitted : await chunksIn(items.filter(({ step }) => !calls.has(step)));
  const added = isEmitted ? [] : roundWith(text.toWellFormed());
  const message = fitForModel(await messageOf(id, [...kept, ...added]));
  await run.step("save", async (step) => {
    for (const chunk of added) await step.emit(chunk);
    await save(message, step, { isFromApp: !isEmitted });
  }, SAVE_OPTIONS);
  return message;
}

async function chunksIn(items: readonly EmittedItem[]): Promise<UIMessageChunk[]> {
  const chunks: UIMessageChunk[] = [];
  for (const { value } of items) {
    if (await isChunk(value)) chunks.push(value as UIMessageChunk); // checked by `isChunk`
  }
  return chunks;
}

function lastTextOf(chunks: readonly UIMessageChunk[]): string {
  const round = chunks.slice(chunks.findLastIndex(({ type }) => type === "start-step") + 1);
  return round.map((chunk) => chunk.type === "text-delta" ? chunk.delta : "").join("");
}

function roundWith(delta: string): UIMessageChunk[] {
  return [
    { type: "start-step" },
    { type: "text-start", id: "text" },
    { type: "text-delta", id: "text", delta },
    { type: "text-end", id: "text" },
    { type: "finish-step" },
  ];
}
