/**
 * The function of a chat's workflow: summarizes a cut, calls the app's code, and saves its answer.
 */

import type * as ai from "ai";
import { servicesOf } from "../../services/entity/entity.ts";
import { controlOf } from "../../services/workflow/run_control.ts";
import type { StepContext, WorkflowContext } from "../../services/workflow/workflow_types.ts";
import { agentOf } from "../agent_state.ts";
import { fitForModel } from "../answer/answer_message.ts";
import { readAnswer } from "../answer/read_answer.ts";
import { answerWithText } from "../answer/text_answer.ts";
import { modelFiles } from "../history/model_files.ts";
import {
  toModelMessages,
  withModelOutputs,
  withoutModelOutputs,
} from "../history/model_outputs.ts";
import type { Origin } from "../history/turn.ts";
import type { ChatClient } from "../tools/client_tools.ts";
import type { ChatAnswer, ChatOptions } from "./chat_types.ts";
import type { ChatParts } from "./conversation.ts";
import { ignoreMissingMethod, retryInterrupted } from "./node_calls.ts";
import { type RunInput, withStandIns } from "./run_input.ts";
import { nextSummary } from "./summary.ts";

/** A user waits for the answer, so a chat ignores a longer `Retry-After`, as the SDK does. */
const MAX_RETRY_AFTER_MS = 60_000;

/** The app's code for a chat, and the parts that `chat` has declared. */
export interface ChatCode extends Pick<ChatOptions, "summarize"> {
  readonly answer: ChatAnswer<ai.UIMessage, string>;
  readonly parts: ChatParts;
}

/** Answers one question, and returns the message. */
export async function answerIn(
  run: WorkflowContext,
  input: RunInput,
  code: ChatCode,
): Promise<ai.UIMessage> {
  const { body } = input;
  const history = input.uiMessages.map(withStandIns); // in `checkReplay`, the files were not read
  const { answer, parts } = code;
  const [user = "", chatId = "", id = ""] = run.id;
  const agent = agentOf(run);
  const control = controlOf(run);
  const middleware = modelFiles(history, {
    clock: control.clock,
    maxBytes: parts.bounds.fileBytes,
    isAllowed: (url) => parts.isAllowedUrl(url, user),
    warn: (message, fields) => control.warn(message, fields),
  });
  agent.modelRules = { maxRetryAfterMs: MAX_RETRY_AFTER_MS, middleware };
  const summary = input.cutMessages ? await renewSummary(run, input, code) : input.summary;

  const client: ChatClient = {};
  agent.client = client;
  const messages = await toModelMessages(history);
  const uiMessages = history.map(withoutModelOutputs);
  const question = { messages, uiMessages, user, chatId, body, ...summary && { summary } };
  const result = await answer(run, question);

  async function save(
    message: ai.UIMessage,
    { signal }: StepContext,
    origin?: Origin,
  ): Promise<void> {
    const stored = await withModelOutputs(message, client.declaredTools ?? {});
    const conversation = parts.conversations.at([user, chatId]);
    await retryInterrupted(servicesOf(undefined), () => conversation.save(stored, origin), signal);
  }

  if (typeof result === "string") return await answerWithText(run, result, { id, save });
  if (result?.stream === undefined || client.declaredTools === undefined) {
    throw new TypeError(
      `Cannot read the answer of chat "${parts.runs.name}": ` +
        "return streamText({ ...durable(run, { model, tools }), messages }) or a string",
    );
  }
  const stream = result.stream as ReadableStream<ai.TextStreamPart<ai.ToolSet>>; // of any tools
  const answered = await readAnswer(run, { stream }, {
    async save(message, step) {
      const { finishReason = "stop" } = agent;
      const isUsual = finishReason === "stop" || finishReason === "error";
      // The client's stream derives the usual reasons from the state of the run.
      if (!isUsual) await step.emit({ type: "finish", finishReason });
      await save(message, step);
    },
  });
  return fitForModel(answered);
}

/** Adds the cut messages to the summary, and stores the result with the chat. */
async function renewSummary(
  run: WorkflowContext,
  input: RunInput,
  { summarize, parts }: ChatCode,
): Promise<string | undefined> {
  const [user = "", chatId = "", answerId = ""] = run.id;
  const summary = summarize ? await nextSummary(run, input, summarize) : input.summary;
  return await run.step("summary:save", async ({ signal }) => {
    const conversation = parts.conversations.at([user, chatId]);
    const save = () => conversation.saveSummary(answerId, summary);
    await retryInterrupted(servicesOf(undefined), save, signal).catch(ignoreMissingMethod);
    return summary;
  });
}
