/**
 * Runs the agent loop of the [AI SDK](https://ai-sdk.dev) in a workflow.
 *
 * {@link durable} makes each call of a model or a tool a step, so the loop continues after a crash
 * or a deploy. {@link chat} adds the history and the routes that `useChat` needs.
 *
 * This entry point needs the package `ai`, version 7.
 *
 * @module
 */

export { chat } from "./chat/chat.ts";
export type {
  Chat,
  ChatAnswer,
  ChatApproval,
  ChatCut,
  ChatDecision,
  ChatFetchOptions,
  ChatHandle,
  ChatInput,
  ChatOptions,
  ChatQuestion,
  ChatSendOptions,
} from "./chat/chat_types.ts";
export { durable } from "./durable.ts";
export type { DurableOptions, DurableSettings } from "./durable.ts";
export { readAnswer } from "./answer/read_answer.ts";
export type { ReadAnswerOptions } from "./answer/read_answer.ts";
export type { ApprovalOptions, ApprovalRequest } from "./tools/approvals.ts";
export type { DurableToolOptions } from "./tools/tool_step.ts";
