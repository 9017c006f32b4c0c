/** What a chat reads from the run of an answer. */

import type { UIMessage } from "ai";
import { approvalEvent } from "../../client/chat/answer_stream.ts";
import { isPulsingError } from "../../errors.ts";
import type { RunStatus, WorkflowRun } from "../../workflow/workflow_types.ts";
import { outputEvent } from "../page_tools.ts";
import type { ChatInput } from "./chat_types.ts";

export type AnswerRun = WorkflowRun<[ChatInput], UIMessage>;

/** Whether a run has ended, or does not exist. */
export function hasEnded({ state }: RunStatus): boolean {
  return state !== "queued" && state !== "running" && state !== "waiting";
}

/** Whether a run executes no step, and waits for an approval or for a tool of the page. */
export function waitsForUser({ state, waitingFor }: RunStatus): boolean {
  return state === "waiting" && waitingFor.some(isEventOfUser);
}

/** Whether the page sends the events of this name. */
export function isEventOfUser(name: string): boolean {
  return name.startsWith(approvalEvent("")) || name.startsWith(outputEvent(""));
}

/** What the user may read of the error of an answer. */
export function failureText(error: unknown): string {
  if (isPulsingError(error, "business")) return error.message;
  return "Cannot finish the answer: it failed on the server";
}
