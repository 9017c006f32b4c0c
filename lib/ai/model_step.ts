/**
 * A model whose calls are steps.
 *
 * The step reads the whole answer and emits it while it arrives. The SDK gets the answer only when the
 * step is stored, so it gets the same in each replay, and runs no tool inside the step.
 *
 * @module
 */

import {
  type LanguageModel,
  simulateStreamingMiddleware,
  streamText,
  type Tool,
  type ToolSet,
  toUIMessageStream,
  wrapLanguageModel,
} from "ai";
import type { StepOptions } from "../workflow/workflow_types.ts";
import { restoreError, retryAfterOf } from "./model_errors.ts";
import {
  appendPart,
  fromStored,
  type Generated,
  type Model,
  type ModelPart,
  type ModelRequest,
  storedResult,
} from "./model_parts.ts";
import { type Show, type Steps, withSignal } from "./steps.ts";
import type { Verdicts } from "./verdicts.ts";

/** What the steps of a model need besides the model. */
export interface ModelPlan {
  readonly steps: Steps;
  readonly tools: Readonly<Record<string, Tool>>;
  readonly verdicts: Verdicts;
  readonly options: StepOptions | undefined;
}

/** Wraps a model so that each of its calls is the step `"model"`. */
export function durableModel(given: Exclude<LanguageModel, string>, plan: ModelPlan): Model {
  const { steps, verdicts, options } = plan;
  const tools = declarationsOf(plan.tools);
  const retryAfter: StepOptions["retryAfter"] = (error, step) =>
    options?.retryAfter?.(error, step) ?? retryAfterOf(error);

  async function take<T>(
    request: ModelRequest,
    body: (request: ModelRequest & { abortSignal: AbortSignal }, show: Show) => Promise<T>,
  ): Promise<T> {
    try {
      return await steps.take(
        "model",
        ({ signal }, show) => body({ ...request, abortSignal: signal }, show),
        withSignal({ ...options, retryAfter }, request.abortSignal),
      );
    } catch (error) {
      throw restoreError(error);
    }
  }

  return wrapLanguageModel({
    model: given,
    middleware: {
      async wrapGenerate({ model, params }) {
        const { calls, ...result } = await take(params, async (request, show) => {
          const result = await model.doGenerate(request);
          if (steps.isEmitting) await showParts(await partsOf(result, request), { tools, show });
          return { ...storedResult(result), calls: await verdicts.judge(result.content) };
        });
        verdicts.follow(result.content, calls);
        return { ...result, content: result.content.map(fromStored) };
      },

      async wrapStream({ model, params }) {
        const { parts, response, calls } = await take(params, async (request, show) => {
          const { stream, response } = await model.doStream(request);
          const parts: ModelPart[] = [];
          await showParts(recording(stream, parts, request.abortSignal), { tools, show });
          return { parts, response, calls: await verdicts.judge(parts) };
        });
        verdicts.follow(parts, calls);
        return { stream: streamOf(parts.map(fromStored)), ...(response && { response }) };
      },
    },
  });
}

/** A whole answer as the parts of a stream. */
async function partsOf(
  result: Generated,
  request: ModelRequest,
): Promise<ReadableStream<ModelPart>> {
  const model = wrapLanguageModel({
    model: standIn({ doGenerate: () => Promise.resolve(result) }),
    middleware: simulateStreamingMiddleware(),
  });
  return (await model.doStream(request)).stream;
}

/**
 * Passes parts on and keeps them. It fails if the stream ends before the answer does.
 *
 * The provider has the signal too, but on Deno a `fetch` ignores its signal once its `Response` has
 * been garbage collected. Cancelling the stream still closes the connection.
 */
function recording(
  stream: ReadableStream<ModelPart>,
  parts: ModelPart[],
  signal: AbortSignal,
): ReadableStream<ModelPart> {
  const reader = stream.getReader();
  const cancel = () => reader.cancel(signal.reason).catch(() => {}); // the abort may have failed it
  if (signal.aborted) void cancel();
  else signal.addEventListener("abort", cancel);
  return new ReadableStream({
    async pull(controller) {
      const { done, value: part } = await reader.read();
      if (!done) {
        appendPart(parts, part);
        return controller.enqueue(part);
      }
      if (parts.some(({ type }) => type === "finish" || type === "error")) {
        return controller.close();
      }
      throw new Error("Cannot read the answer of the model: its stream has ended too early");
    },
  });
}

/**
 * Reads the parts of an answer, and shows them as the chunks of a UI message.
 *
 * A `streamText` of its own converts them, so that the chunks are exactly those of the SDK.
 *
 * @throws The first part that is an error.
 */
async function showParts(
  parts: ReadableStream<ModelPart>,
  { tools, show }: { readonly tools: ToolSet; readonly show: Show },
): Promise<void> {
  const errors: unknown[] = [];
  const { stream } = streamText({
    model: standIn({ doStream: () => Promise.resolve({ stream: parts }) }),
    prompt: "unused",
    tools,
    maxRetries: 0,
    telemetry: { isEnabled: false },
    onWarning: () => {}, // the workflow's own call reports them
    onError: ({ error }) => {
      errors.push(error);
    },
  });
  const options = { sendStart: false, sendFinish: false, sendSources: true };
  for await (const chunk of toUIMessageStream({ stream, ...options })) {
    if (chunk.type === "error") throw errors[0] ?? new Error(chunk.errorText);
    await show(chunk);
  }
}

/** The tools without their code: enough to check a call and to describe it. */
function declarationsOf(tools: ModelPlan["tools"]): ToolSet {
  const declarations = Object.entries(tools).map(([name, tool]) => {
    const { type, id, args, inputSchema, title, metadata } = Object(tool);
    return [name, { type, id, args, inputSchema, title, metadata }];
  });
  return Object.fromEntries(declarations);
}

/** A model that hands over an answer that another one has given. */
function standIn(method: Pick<Model, "doGenerate"> | Pick<Model, "doStream">): Model {
  const names = { specificationVersion: "v4", provider: "pulsing", modelId: "stand-in" };
  return { ...names, supportedUrls: {}, ...method } as Model; // only that method is called
}

function streamOf(parts: readonly ModelPart[]): ReadableStream<ModelPart> {
  return new ReadableStream({
    start(controller) {
      for (const part of parts) controller.enqueue(part);
      controller.close();
    },
  });
}
