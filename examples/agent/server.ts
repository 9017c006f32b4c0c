/**
 * An agent whose answers survive reloads, crashes and deploys. Each answer is a run of a workflow.
 */

import * as pul from "@pulsing/core";
import { gateway } from "@pulsing/core/gateway";
import * as ai from "ai";
import { z } from "zod";
import { model, storage } from "./settings.ts";
import { type Tool, tools } from "./tools.ts";

const MAX_MODEL_CALLS = 10;

export const Conversation = pul.entity(
  class Conversation {
    messages = pul.storedList<ai.UIMessage>();
    places = pul.storedMap<number>();

    /** Adds or replaces each message, so a step may repeat it. */
    async save(...messages: ai.UIMessage[]) {
      for (const message of messages) {
        const place = await this.places.get(message.id);
        if (place === undefined) this.places.set(message.id, this.messages.push(message) - 1);
        else this.messages.set(place, message);
      }
    }
    recent() {
      return this.messages.slice(-50);
    }
    async before(id: string) {
      const end = await this.places.get(id) ?? 0;
      return await this.messages.slice(Math.max(0, end - 50), end);
    }
  },
  { ...storage, readOnly: ["recent", "before"] },
);

export const Answer = pul.workflow("answer", async (run, question: ai.UIMessage) => {
  const [user, id] = run.id;
  const conversation = Conversation.at(user);
  const answer: ai.UIMessage = { id, role: "assistant", parts: [] };
  // The empty answer tells a page what to resume.
  await run.step("open", () => conversation.save(question, answer));
  try {
    for (let count = 0; count < MAX_MODEL_CALLS; count++) {
      // The history is read within the step: as a result of its own it could be too large to store.
      const parts = await run.step("model", async (step) => {
        return await askModel([...await conversation.before(id), answer], step);
      });
      answer.parts.push(...parts);
      if (!parts.some(ai.isToolUIPart)) break;
      const calls = parts.filter(ai.isToolUIPart).filter((c) => c.state === "input-available");
      await Promise.all(calls.map(async (call) => Object.assign(call, await callTool(run, call))));
    }
  } finally {
    await run.step("save", () => conversation.save(answer), { cancellable: false });
  }
  return answer;
}, { ...storage, keepMs: 7 * 24 * 3_600_000 });

/** Forgets old turns until the model has room. Another refusal ends the run; the rest is retried. */
async function askModel(
  history: ai.UIMessage[],
  step: pul.StepContext,
): Promise<ai.UIMessage["parts"]> {
  try {
    return await callModel(history, step);
  } catch (error) {
    if (!ai.APICallError.isInstance(error) || error.isRetryable || !error.statusCode) throw error;
    if (!/context.(size|length|window)/i.test(error.message)) {
      console.error(`The model's server says: ${error.message}`); // not for the user's eyes
      const message = `The model's server has refused the request with status ${error.statusCode}.`;
      throw new pul.PulsingBusinessError("refused", message);
    }
    const questions = history.filter(({ role }) => role === "user");
    if (questions.length < 2) {
      throw new pul.PulsingBusinessError("too-long", "This message is too long for the model.");
    }
    return await askModel(history.slice(history.indexOf(questions[questions.length >> 1])), step);
  }
}

/** The model gets the tools without `execute`, so that each call becomes a step of its own. */
async function callModel(history: ai.UIMessage[], { emit, signal }: pul.StepContext) {
  const messages = await ai.convertToModelMessages(history, { ignoreIncompleteToolCalls: true });
  let failure: unknown;
  const { stream } = ai.streamText({
    ...{ model, messages, tools, abortSignal: signal, maxRetries: 0 },
    onError: ({ error }) => void (failure = error),
  });
  let parts: ai.UIMessage["parts"] = [];
  const onEnd = (end: { responseMessage: ai.UIMessage }) =>
    void (parts = end.responseMessage.parts);
  for await (const chunk of ai.toUIMessageStream({ stream, onEnd, onError: String })) {
    if (chunk.type === "error") throw failure ?? new Error(chunk.errorText);
    await emit(chunk);
  }
  return parts;
}

async function callTool(run: pul.WorkflowContext, call: ai.ToolUIPart | ai.DynamicToolUIPart) {
  const [name, { toolCallId, input }] = [ai.getToolName(call), call];
  const tool: Tool = tools[name];
  if (tool.asksFirst) {
    const approvalId = await run.step("ask", async ({ emit, stepId }) => {
      await emit({ type: "tool-approval-request", toolCallId, approvalId: stepId });
      return stepId;
    });
    const { approved } = await run.waitFor<{ approved: boolean }>(`approval:${approvalId}`);
    Object.assign(call, { approval: { id: approvalId, approved } });
    await run.step("decide", async ({ emit }) => {
      await emit({ type: "tool-approval-response", approvalId, approved });
      if (!approved) await emit({ type: "tool-output-denied", toolCallId });
    });
    if (!approved) return { state: "output-denied" };
  }
  return await run.step(name, async ({ emit, stepId }) => {
    const output = await tool.run(input, { user: run.id[0], callId: stepId });
    await emit({ type: "tool-output-available", toolCallId, output });
    return { state: "output-available", output };
  });
}

/** Believes the name that a client gives. Check a session or a signed token here. */
export function identify(request: Request) {
  return /^Bearer (\w{1,64})$/.exec(request.headers.get("authorization") ?? "")?.[1];
}

const text = z.object({ type: z.literal("text"), text: z.string().max(20_000) });
const message = z.object({
  id: z.string().max(64),
  role: z.literal("user"),
  parts: z.tuple([text]),
});
const decision = z.object({ approved: z.boolean() });

export const app = gateway({
  entities: { Conversation: ["recent"] },
  workflows: {
    answer: {
      start: z.tuple([message]),
      send: z.tuple([z.string(), decision, z.object({ id: z.string() }).optional()]),
      ...{ output: true, status: true, result: true, cancel: true },
    },
  },
  identify,
  allow: ({ user, kind, key }) =>
    kind === "entity" ? key === user : Array.isArray(key) && key.length === 2 && key[0] === user,
});
