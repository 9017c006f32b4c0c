/**
 * Wraps a language model of the AI SDK so that each of its calls runs as a step of a workflow. The
 * step stores the model's answer in the journal, so a replay after a crash gets the same answer
 * without calling the model.
 *
 * Clients and the SDK get the answer at different times. The step emits it to the run's output
 * while it arrives, so clients see the text at once. The SDK gets it only when it is complete and
 * stored, even from `doStream`. So the SDK never acts on half an answer: if a stream breaks after a
 * tool call, that tool has not run, and the step can be retried.
 *
 * The step also stores a verdict on each tool call in the answer: whether its input was valid,
 * whether the tool had an approval rule, and whether the tool ran as a step. Replays follow the
 * verdicts. For example, if a deploy makes a tool's schema stricter, a call that was valid before
 * stays valid, and so the replay takes the same steps. `tools/verdicts.ts` has those rules.
 */

import {
  type LanguageModel,
  type LanguageModelMiddleware,
  type ToolSet,
  wrapLanguageModel,
} from "ai";
import { propertiesOf } from "../../base/properties.ts";
import {
  type Callee,
  CALLS,
  controlOf,
  type RunControl,
  type StepWatcher,
  WATCHER,
} from "../../services/workflow/run_control.ts";
import type { StepOptions } from "../../services/workflow/workflow_types.ts";
import {
  appendPart,
  fromStored,
  type Generated,
  joinParts,
  type Model,
  type ModelPart,
  type ModelRequest,
  type Prompt,
  storedRequest,
  storedResult,
  type Streamed,
} from "../model_parts.ts";
import { type EmitChunk, type Steps, withSignal } from "../steps.ts";
import { currentModelCall, type RunTelemetry } from "../telemetry/operation.ts";
import type { Verdict, Verdicts } from "../tools/verdicts.ts";
import type { Fitted, HistoryFit } from "./history_fit.ts";
import {
  activeTools,
  asStream,
  emitMerged,
  emitParts,
  type ModelOutput,
  outputFor,
  type PartSource,
} from "./model_output.ts";
import {
  modelStepOptions,
  pauseMsOf,
  refusalOf,
  restoreError,
  withRefusal,
} from "./model_errors.ts";
import { plainAfterRefusal } from "./plain_history.ts";
import { type RunStreams, type StreamedCall, trackStream } from "./streamed_calls.ts";

/** The default of `StepOptions.attempts`. */
const DEFAULT_ATTEMPTS = 5;

/** What `chat` adds to each model in the run of an answer. Other workflows have none of this. */
export interface ModelRules {
  /** The longest `Retry-After` that is obeyed. For a longer one, the step's backoff applies. */
  readonly maxRetryAfterMs: number;
  /** Middleware that wraps the real model, inside the model's step. */
  readonly middleware: readonly LanguageModelMiddleware[];
  /**
   * Shortens or rewrites a history that the model has refused, and sends the request again. Absent
   * with `fitHistory: false`.
   */
  readonly fit: HistoryFit | undefined;
  /** Called when a step of a model that emits its answer begins, also in a replay. */
  readonly onAnswering?: () => void;
}

/** What the steps of a model need besides the model. */
export interface ModelPlan extends Partial<ModelRules> {
  /** The name of the model's steps. */
  readonly name: string;
  readonly options: StepOptions | undefined;
  /** Runs the steps, and emits their chunks to the run's output. */
  readonly steps: Steps;
  readonly tools: ToolSet;
  /** Makes the verdicts on the tool calls of a new answer, and applies those of a stored one. */
  readonly verdicts: Verdicts;
  /** Records the step of each streamed call, for `readAnswer`. */
  readonly streams: RunStreams;
  /** Leads to the timeouts and the telemetry of the SDK's call that is using the model. */
  readonly telemetry: RunTelemetry;
}

/**
 * What the step of one call needs. `callee` describes the model for the dashboard. Only a streamed
 * call has a `watcher`, which learns the step's id and is called before a cancel.
 */
type StepPlan = ModelPlan & { readonly callee: Callee; readonly watcher?: StepWatcher };

/**
 * A complete answer: the result of `doGenerate`, or that of `doStream` with its stream read into
 * `parts`. A deploy may switch between `generateText` and `streamText`, so a replay has to convert
 * either form into the other.
 */
type ModelResponse =
  | Generated
  | Omit<Streamed, "stream"> & {
    readonly parts: ModelPart[];
    /**
     * Whether the step has emitted the parts. Releases before 0.8.0 have let transforms change
     * them.
     */
    readonly isShown?: boolean;
  };

/**
 * The stored result of a model's step: the answer, what it has not got of the history, and in
 * `calls` a verdict for each of its tool calls.
 */
type StoredResponse = ModelResponse & Fitted & { readonly calls: readonly Verdict[] };

/** Calls the real model within the step, and emits its answer. */
type Ask = (
  request: ModelRequest & { abortSignal: AbortSignal },
  output: ModelOutput,
) => Promise<ModelResponse>;

/**
 * Replaces half of a surrogate pair with U+FFFD in a prompt. A tool that shortens its result may
 * cut an emoji. The history keeps that text, and providers refuse each request with it.
 */
const WHOLE_CHARACTERS: LanguageModelMiddleware = {
  transformParams: ({ params }) => {
    const prompt = wellFormed(params.prompt) as typeof params.prompt; // only texts have changed
    return Promise.resolve({ ...params, prompt });
  },
};

/** Wraps a model so that each of its calls is a step. */
export function durableModel(given: Exclude<LanguageModel, string>, settings: ModelPlan): Model {
  const { modelId, provider } = given;
  const usageOf = (answer: ModelResponse) => endOf(answer)?.usage;
  const callee: Callee = { kind: "model", model: modelId, provider, usageOf, pauseMsOf };
  const plan = { ...settings, callee };
  const inStep: LanguageModelMiddleware = {
    wrapGenerate: ({ model, params }) => generate(model, params, plan),
    wrapStream: ({ model, params }) =>
      trackStream(plan, (watcher, call) => stream(model, params, { ...plan, watcher, call })),
  };
  // A trial that is too long falls back on a shorter history, so its plain form is not tried.
  const plain = plainAfterRefusal((error) =>
    !!plan.fit?.isTrial && refusalOf(error) === "too-long"
  );
  // The first middleware is the outermost, so the others run within the step. The last repeats a
  // refused request without the provider-specific data of earlier answers; see `plain_history.ts`.
  const middleware = [inStep, ...plan.middleware ?? [], WHOLE_CHARACTERS, plain];
  return wrapLanguageModel({ model: given, middleware });
}

/** The wrapped model's `doGenerate`. Clients get the whole answer at once. */
async function generate(model: Model, params: ModelRequest, plan: StepPlan): Promise<Generated> {
  const { timeouts, reported } = currentModelCall(controlOf(plan.steps.run), plan.telemetry);
  const ask: Ask = async (request, output) => {
    const result = await reported(() => model.doGenerate(request));
    if (result.finishReason.unified === "interrupted") throw cutOff();
    if (plan.steps.isEmitting) await emitParts(await asStream(result, request), output);
    return { ...storedResult(result), ...storedRequest(result) };
  };
  // `runModel` records a timeout of the SDK that fires between two steps of the model. A replay
  // throws it there again, and runs no step.
  const answer = await timeouts.runModel(params.abortSignal, () => responseTo(params, plan, ask));
  const result = "parts" in answer ? joinParts(answer.parts, answer.response) : answer;
  return { ...result, content: result.content.map(fromStored) };
}

/**
 * The wrapped model's `doStream`. It resolves after the step, with a stream of the stored parts.
 */
async function stream(
  model: Model,
  params: ModelRequest,
  plan: StepPlan & { readonly call: StreamedCall },
): Promise<Streamed> {
  const control = controlOf(plan.steps.run);
  const { timeouts, reported } = currentModelCall(control, plan.telemetry);
  const ask: Ask = async (request, output) => {
    const result = await reported(() => model.doStream(request));
    const parts: ModelPart[] = [];
    const read = timeouts.limitPauses(recordingReader(result.stream, parts, request.abortSignal));
    await emitMerged({ read, onNextTick: control.onNextTick }, output);
    const isShown = plan.steps.isEmitting;
    return { parts, isShown, response: result.response, ...storedRequest(result) };
  };
  const answer = await timeouts.runModel(params.abortSignal, () => responseTo(params, plan, ask));
  const parts = "parts" in answer
    ? answer.parts
    : await Array.fromAsync(await asStream(answer, params));
  if ("parts" in answer && answer.isShown) {
    // With `toolChoice: "none"`, no call of a tool is shown.
    const isShown = (part: ModelPart) =>
      params.toolChoice?.type !== "none" || !("toolCallId" in part);
    plan.call.shown = parts.filter(isShown).map((part) => ({ ...part }));
  }
  // `lastParts` is empty, except in a replay that has a timeout recorded after this step.
  const stream = streamOf([...parts.map(fromStored), ...timeouts.lastParts]);
  return { stream, request: answer.request, response: answer.response };
}

/**
 * Runs or replays the model's next step, and returns its answer.
 *
 * It pauses the run if the deployed code cannot use a stored result: the result is not a model's
 * answer, or it calls a tool that has since been removed or that runs in another way. The run then
 * stays paused until a deploy of code that fits, or until a forced retry overrides the refusal.
 * Only after such a retry does `refuseResult` return.
 */
async function responseTo(request: ModelRequest, plan: StepPlan, ask: Ask): Promise<ModelResponse> {
  const { steps, verdicts, fit } = plan;
  const control = controlOf(steps.run);
  const stored = await runModelStep(request, plan, ask);
  if (!isStoredResponse(stored)) {
    await control.refuseResult(
      "has a result that is not an answer of a model",
      'give durable another "name"',
    );
    return await responseTo(request, plan, ask); // a forced retry skips that step
  }
  // An agent that emits writes the answer that the user sees. Others, such as sub-agents, do not.
  fit?.follow(stored, { isAnswer: steps.isEmitting, isFiltered: isFiltered(stored) });
  const {
    calls,
    cutCount: _cut,
    shortCount: _short,
    omissionCount: _omitted,
    fallback: _fallback,
    ...answer
  } = stored;

  if (request.responseFormat?.type === "json") blameIfRejected(control, contentOf(answer));
  // `calls` has one verdict for each tool call, in their order. `findMismatch` checks the calls
  // that `follow` got last, so nothing may be awaited between the two.
  verdicts.follow(contentOf(answer), calls);
  const mismatch = verdicts.findMismatch(activeTools(request));
  if (mismatch !== undefined) {
    await control.refuseResult(mismatch, "keep the tool as it was until this run has ended");
  }
  return answer;
}

/**
 * Runs or replays the model's step. The result is `unknown`, since the code before a deploy may
 * have had a different step with the same name.
 */
async function runModelStep(request: ModelRequest, plan: StepPlan, ask: Ask): Promise<unknown> {
  const { name, steps, tools, verdicts, callee, watcher, fit } = plan;
  const retries = modelStepOptions(plan.options, plan.maxRetryAfterMs);
  const options = { ...retries, [WATCHER]: watcher, [CALLS]: callee };
  if (steps.isEmitting && !steps.run.signal.aborted) plan.onAnswering?.();
  try {
    return await steps.runStep<StoredResponse>(name, async ({ signal, attempt }, emitChunk) => {
      async function call(prompt: Prompt, emitChunk: EmitChunk): Promise<ModelResponse> {
        signal.throwIfAborted();
        const output = outputFor(request, { tools, emitChunk });
        try {
          const answer = await ask({ ...request, prompt, abortSignal: signal }, output);
          // Such an empty answer becomes an error, so that `fit` shortens the history.
          if (fit && hasFullContext(answer)) throw fullContext();
          return answer;
        } catch (error) {
          // The same error, with a note of why the model has refused, which its stored copy keeps.
          throw withRefusal(error, request.maxOutputTokens);
        }
      }
      const { prompt } = request;
      const sending = {
        prompt,
        isAnswer: steps.isEmitting,
        mayProbe: attempt === probingAttempt(plan.options),
        isRetry: attempt > 1,
        emitChunk,
        call,
        isFilteredOut,
      };
      // `fit.send` may use `call` several times, with less or changed history. It returns its
      // changes with the answer, and they take effect only in `fit.follow`, so a replay has them
      // too.
      const answer = fit === undefined ? await call(prompt, emitChunk) : await fit.send(sending);
      if (fit && isFiltered(answer)) controlOf(steps.run).warn("a filter has ended an answer");
      return { ...answer, calls: await verdicts.judge(contentOf(answer), activeTools(request)) };
    }, withSignal(options, request.abortSignal));
  } catch (error) {
    // The app may fall back on another model, which may have room for the whole history.
    if (steps.isEmitting) fit?.onFailed(error);
    // A step throws a stored copy. This makes an `APICallError` of it again, if it was one.
    throw restoreError(error);
  }
}

/**
 * Returns the attempt that tries less history after an error that may be an outage. That is the
 * last, or the first if the last is not known.
 */
function probingAttempt({ attempts, retryForMs, retryAfter }: StepOptions = {}): number {
  return (retryForMs ?? retryAfter) === undefined ? attempts ?? DEFAULT_ATTEMPTS : 1;
}

function isStoredResponse(value: unknown): value is StoredResponse {
  const { calls, parts, content } = propertiesOf(value);
  return Array.isArray(calls) && Array.isArray(parts ?? content);
}

function contentOf(answer: ModelResponse): ModelPart[] | Generated["content"] {
  return "parts" in answer ? answer.parts : answer.content;
}

function endOf(answer: ModelResponse): Pick<Generated, "usage" | "finishReason"> | undefined {
  return "parts" in answer ? answer.parts.findLast((part) => part.type === "finish") : answer;
}

function isFiltered(answer: ModelResponse): boolean {
  return endOf(answer)?.finishReason.unified === "content-filter";
}

function isFilteredOut(answer: ModelResponse): boolean {
  return isFiltered(answer) && isEmpty(answer);
}

function hasFullContext(answer: ModelResponse): boolean {
  return endOf(answer)?.finishReason.raw === "model_context_window_exceeded" && isEmpty(answer);
}

function isEmpty(answer: ModelResponse): boolean {
  const { content } = "parts" in answer ? joinParts(answer.parts, undefined) : answer;
  return content.every((one) => one.type === "custom" || ("text" in one && one.text === ""));
}

/**
 * Returns a function that reads the next part of the model's stream, and appends it to `parts`.
 * That function fails if the stream ends too early.
 *
 * An abort of `signal` cancels the stream. The provider has the signal too, but on Deno a `fetch`
 * ignores its signal once its `Response` has been garbage collected. Cancelling the stream still
 * closes the connection.
 */
function recordingReader(
  stream: ReadableStream<ModelPart>,
  parts: ModelPart[],
  signal: AbortSignal,
): PartSource["read"] {
  const reader = stream.getReader();
  const cancel = () => reader.cancel(signal.reason).catch(() => {}); // it may have failed already
  if (signal.aborted) void cancel();
  else signal.addEventListener("abort", cancel);
  return async () => {
    const { done, value: part } = await reader.read();
    const isCutOff = done
      ? !parts.some(({ type }) => type === "finish" || type === "error")
      : part.type === "finish" && part.finishReason.unified === "interrupted";
    if (isCutOff) throw cutOff();
    // It stores a copy, joins adjacent deltas, and leaves out pings and raw parts.
    if (!done) appendPart(parts, part);
    return part;
  };
}

function cutOff(): Error {
  return new Error("Cannot read the answer of the model: its stream has ended too early");
}

function fullContext(): Error {
  const error = new Error("Cannot get an answer of the model: its context is full");
  return Object.assign(error, { code: "context_length_exceeded" });
}

function streamOf(parts: readonly ModelPart[]): ReadableStream<ModelPart> {
  return new ReadableStream({
    start(controller) {
      for (const part of parts) controller.enqueue(part);
      controller.close();
    },
  });
}

/**
 * Marks the model's step that has just settled as the cause, in case the SDK goes on to reject its
 * structured answer. The SDK parses that only after the step has stored it as a success. Without
 * the mark, a `retry()` of the run would keep the step's result, and parse the same answer again.
 */
function blameIfRejected(
  control: RunControl,
  content: readonly (ModelPart | Generated["content"][number])[],
): void {
  const callsTool = content.some((part) => part.type === "tool-call" && !part.providerExecuted);
  if (callsTool) return; // the loop goes on, or the user's `stopWhen` has ended it
  control.suspectResult(blameOf(content.map(textOf).join("")));
}

/**
 * Returns a function that scores how well an error matches this answer, from 0 (unrelated) to 2.
 * The step with the highest score is blamed.
 *
 * The error for an answer that does not fit has its text, unless a middleware has changed that. An
 * answer that was cut off before its text gives no output at all.
 */
function blameOf(answer: string): (error: unknown) => number {
  return (error) => {
    const { name, text } = propertiesOf(error);
    if (name === "AI_NoObjectGeneratedError") return text === answer ? 2 : 1;
    return name === "AI_NoOutputGeneratedError" && answer === "" ? 1 : 0;
  };
}

function textOf(part: ModelPart | Generated["content"][number]): string {
  if (part.type === "text") return part.text;
  return part.type === "text-delta" ? part.delta : "";
}

function wellFormed(value: unknown): unknown {
  if (typeof value === "string") return value.toWellFormed();
  if (Array.isArray(value)) return value.map(wellFormed);
  if (typeof value !== "object" || value === null) return value;
  if (Object.getPrototypeOf(value) !== Object.prototype) return value; // such as a file's bytes
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key.toWellFormed(), wellFormed(item)]),
  );
}
