/** Holds one conversation with the plain SDK or in a run, and records all that can be compared. */

import assert from "node:assert/strict";
import * as ai from "ai";
import * as pul from "../../../mod.ts";
import { durable, readAnswer } from "../../../lib/ai/mod.ts";
import { controlOf } from "../../../lib/services/workflow/run_control.ts";
import { messageOf } from "../script.ts";
import { type Provider, serveModel, type Turn } from "./providers.ts";

export type SdkOptions = Parameters<typeof ai.streamText<Record<string, ai.Tool>>>[0];
export type Mode = "plain" | "durable" | "unloading";

export interface Conversation {
  readonly turns: readonly Turn[];
  /** The options of the SDK. Their callbacks tell `note` what they have got. */
  readonly options: (note: (...what: unknown[]) => void) => Partial<SdkOptions>;
  /** The name of the error with which the conversation ends. */
  readonly error?: string;
  readonly hasFailingTool?: true;
  readonly provider?: Provider;
  readonly loop?: "streamText" | "generateText";
}

export interface Transcript {
  readonly requests: object[];
  /** The parts of the final message, the messages of `generateText`, or the name of an error. */
  readonly result: unknown;
  /** The parts that the page shows of a stream that has succeeded. */
  readonly page: unknown;
  readonly telemetry: Record<string, unknown[]>;
  /** The notes of the last execution, sorted. */
  readonly notes: string[];
}

/** The fields that differ between any two conversations. */
const VOLATILE = [
  "callId",
  "performance",
  "toolExecutionMs",
  "timestamp",
  "date",
  "stack",
  "approvalId",
];

const HOOKS = [
  "onLanguageModelCallStart",
  "onLanguageModelCallEnd",
  "onToolExecutionStart",
  "onToolExecutionEnd",
  "onStepEnd",
  "onStepFinish",
  "onEnd",
];

export async function converse(mode: Mode, conversation: Conversation): Promise<Transcript> {
  const { turns, provider = "anthropic", loop = "streamText" } = conversation;
  await using server = await serveModel(provider, turns);
  const telemetry: Transcript["telemetry"] = Object.fromEntries(HOOKS.map((hook) => [hook, []]));
  const integrations = HOOKS.map((hook) => ({
    [hook]: (event: object) => telemetry[hook]!.push(comparable(event)),
  }));
  let notes: string[] = [];

  async function answer(run?: pul.WorkflowContext): Promise<unknown> {
    notes = [];
    const note = (...what: unknown[]) => notes.push(JSON.stringify(comparable(what)));
    const { tools, toolApproval, telemetry, ...rest } = conversation.options(note);
    const own = {
      model: server.model,
      tools,
      toolApproval,
      telemetry: { ...telemetry, integrations },
    };
    // A run might be unloaded during a backoff, and would then repeat the start of its call.
    const ofRun = { exposeErrors: true, steps: { model: { minBackoffMs: 0 } } };
    const options = {
      ...(run ? durable(run, { ...own, ...ofRun }) : { ...own, onError: () => {} }),
      ...(rest.messages === undefined && { prompt: "Hi" }),
      stopWhen: ai.isStepCount(5),
      onWarning: () => {},
      ...rest,
    } as SdkOptions;
    if (loop === "generateText") {
      return comparable((await ai.generateText(options)).responseMessages);
    }
    const result = ai.streamText(options);
    return comparable((await (run ? readAnswer(run, result) : plainMessage(result))).parts);
  }

  const caught = (run?: pul.WorkflowContext) => answer(run).catch((error) => error.name);
  const { result, page = result } = mode === "plain"
    ? { result: await caught() }
    : await inRun(mode, caught);
  const hasPage = loop === "streamText" && typeof result !== "string";
  return {
    requests: server.requests,
    result,
    page: hasPage && page,
    telemetry,
    notes: notes.sort(),
  };
}

async function plainMessage({ stream }: ReturnType<typeof ai.streamText>): Promise<ai.UIMessage> {
  const [shown, checked] = stream.tee();
  for (const part of await Array.fromAsync(checked)) {
    if (part.type === "error") throw part.error;
    if (part.type === "abort") throw new DOMException(part.reason, "AbortError");
  }
  const chunks = ai.toUIMessageStream({ stream: shown, sendSources: true });
  return (await Array.fromAsync(ai.readUIMessageStream({ stream: chunks }))).at(-1)!;
}

async function inRun(
  mode: Mode,
  answer: (run: pul.WorkflowContext) => Promise<unknown>,
): Promise<{ result: unknown; page?: unknown }> {
  await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  let stopped = Promise.withResolvers<void>();
  let hasEnded = false;
  const Answer = pul.workflow("answer", async (run) => {
    controlOf(run).onStop(() => stopped.resolve());
    const step: typeof run.step = (...args) => run.waitFor("loaded").then(() => run.step(...args));
    const result = await answer(mode === "unloading" ? { ...run, step } : run);
    if (mode === "unloading") await run.waitFor("loaded");
    hasEnded = true;
    return result;
  }, { backend: "memory", system, version: 1, ...(mode === "unloading" && { idleMs: 1 }) });
  const run = Answer.at("1");
  await run.start();
  await stopped.promise;
  while (!hasEnded) {
    stopped = Promise.withResolvers();
    const { paused, waitingFor } = await run.status();
    assert.equal(paused, undefined);
    await run.send(waitingFor[0]!, true); // "loaded", or an approval
    await stopped.promise;
  }
  return { result: await run.result(), page: comparable((await messageOf(run))?.parts ?? []) };
}

function comparable(value: unknown): unknown {
  const text = JSON.stringify(value, (key, one) => {
    if (VOLATILE.includes(key) || key === "pulsingStep") return undefined;
    if (key === "approval") return { ...one, id: undefined };
    if (one?.type === "reasoning") return { ...one, id: undefined };
    return one instanceof Error ? one.message : one;
  });
  return JSON.parse(text.replaceAll(/(?<=127\.0\.0\.1):\d+|aitxt-\w+/g, ""));
}
