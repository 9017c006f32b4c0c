/**
 * Calls the app's `summarize` when old messages are cut from a chat's history. It runs in the
 * workflow run of the next answer, but neither its output nor its failure reaches that answer.
 *
 * @module
 */

import { check, checkArgument, isText } from "../../base/options.ts";
import { controlOf } from "../../services/workflow/run_control.ts";
import type { WorkflowContext } from "../../services/workflow/workflow_types.ts";
import { agentOf } from "../agent_state.ts";
import { toModelMessages } from "../history/model_outputs.ts";
import type { ChatOptions } from "./chat_types.ts";
import type { RunInput } from "./run_input.ts";

/** The summary is part of the conversation's state, and of each run's argument. */
const MAX_CHARACTERS = 100_000;

const SUMMARY = check<string>(
  `a text of 1 to ${MAX_CHARACTERS} characters`,
  (one) => isText(one) && one.trim() !== "" && one.length <= MAX_CHARACTERS,
);

/**
 * Returns the summary that includes the cut messages, or the earlier one if `summarize` fails.
 *
 * @throws The cancel of the run.
 */
export async function nextSummary(
  run: WorkflowContext,
  { summary: earlier, cutMessages = [] }: RunInput,
  summarize: NonNullable<ChatOptions["summarize"]>,
): Promise<string | undefined> {
  const control = controlOf(run);
  let summary = earlier;
  try {
    const messages = await toModelMessages(cutMessages);
    const text = await summarize(silenced(run), { summary, messages });
    summary = checkArgument("summary", text, SUMMARY).toWellFormed();
  } catch (error) {
    const isNew = !run.signal.aborted && !control.isReplaying();
    if (isNew) control.warn("summarize has failed, so the earlier summary stays", { error });
  }
  run.signal.throwIfAborted();
  agentOf(run).failedAnswers.clear(); // or the answer would continue a failed summary's chunks
  return summary;
}

/**
 * Returns a context whose steps emit nothing. They get names of their own, so that no replay gives
 * the answer a result of `summarize`, whatever a deploy does to that function.
 */
function silenced(run: WorkflowContext): WorkflowContext {
  const emit = () => Promise.resolve();
  return {
    ...run,
    step: (name, body, options) =>
      run.step(`summarize:${name}`, (step) => body({ ...step, emit }), options),
  };
}
