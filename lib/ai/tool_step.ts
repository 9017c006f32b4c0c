/** A tool whose calls are steps, or workflow code. */

import type { Tool, ToolExecutionOptions, UIMessageChunk } from "ai";
import { isPulsingError, PulsingRuntimeError } from "../errors.ts";
import { controlOf } from "../workflow/run_control.ts";
import type { StepContext, StepOptions, WorkflowContext } from "../workflow/workflow_types.ts";
import { AsyncScope } from "../world/async_scope.ts";
import { NO_RESULT } from "./answer_message.ts";
import type { Approvals } from "./approvals.ts";
import { reportTool } from "./operation.ts";
import { plainData } from "./plain_data.ts";
import { type Show, type Steps, withSignal } from "./steps.ts";
import { streamsOf } from "./streamed_calls.ts";
import { fromStepError, shownErrorText, toStepError } from "./tool_errors.ts";
import type { Verdicts } from "./verdicts.ts";

/** @internal `deno doc` would otherwise ask for the type of the SDK to be exported. */
type SdkOptions<Context> = ToolExecutionOptions<Context>;

/**
 * The second argument of a tool's `execute`, with the context of its step.
 *
 * `abortSignal` is the step's `signal`. The added fields are absent outside of `durable`, and for a
 * tool in `inWorkflow`.
 *
 * @typeParam Context The tool's context, as in the SDK.
 */
export interface DurableToolOptions<Context = unknown>
  extends SdkOptions<Context>, Partial<StepContext> {}

/** How the calls of one tool run. */
export interface ToolPlan {
  readonly name: string;
  readonly options: StepOptions | undefined;
  readonly isInWorkflow: boolean;
  readonly exposeErrors: boolean;
  readonly steps: Steps;
  readonly approvals: Approvals;
  readonly verdicts: Verdicts;
}

type Execute = (options: DurableToolOptions) => unknown;

const WRAP_MODEL = "wrap the model of prepareStep as durable(run, { model, tools }).model";

/** The run of the tool in `inWorkflow` that is running. */
const runOfTool = new AsyncScope<WorkflowContext>();

/** Whether the caller is a tool in `inWorkflow` of this run, such as a sub-agent. */
export function isInToolOf(run: WorkflowContext): boolean {
  return runOfTool.get() === run;
}

/** Wraps the schema of a tool, and its `execute` if it has one. */
export function durableTool(tool: Tool, plan: ToolPlan): Tool {
  const { execute } = tool;
  const { name, steps, approvals, verdicts } = plan;
  const inputSchema = verdicts.schemaOf(name);
  if (execute === undefined) return { ...tool, inputSchema };
  const call = plan.isInWorkflow ? callInWorkflow : callInStep;
  return {
    ...tool,
    inputSchema,
    async execute(given: unknown, options: DurableToolOptions) {
      const { toolCallId } = options;
      const showError = async (error: unknown): Promise<never> => {
        const isStopped = steps.run.signal.aborted && isPulsingError(error, "cancelled");
        const errorText = isStopped ? NO_RESULT : shownErrorText(error, plan);
        streamsOf(steps.run).errorTexts.set(error, errorText);
        // A step that has failed takes its output back, so another one shows the error.
        await steps.show(`${name}:error`, [{ type: "tool-output-error", toolCallId, errorText }]);
        throw error;
      };
      const stored = verdicts.claim(name, toolCallId);
      if (stored === undefined) await onUnstoredCall(plan);
      const input = stored !== undefined && verdicts.hasRule(name, stored)
        ? await approvals.approvedInput({ name, input: given, options, stored }, showError)
        : given;
      return await call((own) => execute.call(tool, input, own), options, plan).catch(showError);
    },
  };
}

/**
 * Handles a call that a replay may not make again. No approval can hold for it, and after a cancel
 * only the end of the run stops its model.
 */
async function onUnstoredCall({ name, steps: { run }, approvals }: ToolPlan): Promise<void> {
  const control = controlOf(run);
  if (!approvals.hasRule(name) && !run.signal.aborted) {
    return control.warn(`no stored model step has made a tool call: ${WRAP_MODEL}`, { tool: name });
  }
  const error = new PulsingRuntimeError(
    `Cannot call the tool "${name}": no stored model step has made the call, ${WRAP_MODEL}, ` +
      'and send approvals as events instead of in "messages"',
    { kind: "not-deterministic" },
  );
  await control.fail(error);
}

function callInStep(
  execute: Execute,
  options: DurableToolOptions,
  { name, steps, options: given = {} }: ToolPlan,
): Promise<unknown> {
  const isRetried = (given.attempts ?? given.retryForMs ?? given.retryAfter) !== undefined;
  // Unlike `attempts: 1`, this still repeats an attempt that has died with its process.
  const retryAfter: StepOptions["retryAfter"] = (error, step) =>
    isRetried ? given.retryAfter?.(fromStepError(error), step) : "never";
  const attempt = async (step: StepContext, show: Show) => {
    const own = { ...options, ...step, abortSignal: step.signal };
    const output = plainData(
      await reportTool(() => finalOutput(execute(own), own.toolCallId, show)),
    );
    await show(outputChunk(options.toolCallId, output));
    return output;
  };
  return steps.take(
    name,
    (step, show) => attempt(step, show).catch((thrown) => Promise.reject(toStepError(thrown))),
    withSignal({ ...given, retryAfter }, options.abortSignal),
  ).catch((error) => Promise.reject(fromStepError(error)));
}

async function callInWorkflow(
  execute: Execute,
  options: DurableToolOptions,
  { name, steps }: ToolPlan,
): Promise<unknown> {
  const { toolCallId } = options;
  steps.run.signal.throwIfAborted();
  const call = () => runOfTool.run(steps.run, () => finalOutput(execute(options), toolCallId));
  const output = await (controlOf(steps.run).isReplaying() ? call() : reportTool(call));
  await steps.show(`${name}:output`, [outputChunk(toolCallId, plainData(output))]);
  return output;
}

/** A tool may yield preliminary outputs. The last one is then its result. */
async function finalOutput(result: unknown, toolCallId: string, show?: Show): Promise<unknown> {
  if (!(Symbol.asyncIterator in Object(result))) return await result;
  let last: unknown;
  for await (const output of result as AsyncIterable<unknown>) { // checked above
    last = output;
    await show?.({ ...outputChunk(toolCallId, plainData(output)), preliminary: true });
  }
  return last;
}

function outputChunk(
  toolCallId: string,
  output: unknown,
): Extract<UIMessageChunk, { type: "tool-output-available" }> {
  return { type: "tool-output-available", toolCallId, output: output ?? null };
}
