/**
 * Tells a model or a tool which operation it serves: one call of `generateText` or `streamText`.
 *
 * The SDK shows its operations and their `timeout` only to integrations of its telemetry. So `durable`
 * always adds one, which stands in front of the user's.
 *
 * @module
 */

import type { Telemetry, TelemetryOptions } from "ai";
import type { RunControl } from "../workflow/run_control.ts";
import { AsyncScope } from "../world/async_scope.ts";
import { denialOf } from "./approvals.ts";
import { type Hook, Report, type Span } from "./telemetry.ts";
import { Timeouts } from "./timeouts.ts";

/** Makes a call that is not replayed, and reports its start. */
type Reported = <T>(call: () => PromiseLike<T>) => Promise<T>;

/** What an operation gives to one call of its model. */
export interface ModelCall {
  readonly timeouts: Timeouts;
  readonly reported: Reported;
}

const modelCall = new AsyncScope<ModelCall>();
const toolCall = new AsyncScope<Reported>();

/** Within a model: its call. Warns if the settings of `durable` were replaced, and that matters. */
export function currentModelCall(control: RunControl): ModelCall {
  const call = modelCall.get();
  if (call !== undefined) return call;
  if (registered().length > 0) {
    control.warn('replays repeat telemetry: give "telemetry" to durable, and spread its settings');
  }
  return { timeouts: new Timeouts(control, {}), reported: async (call) => await call() };
}

/** Within a tool: runs its code, and reports that it starts. */
export function reportTool<T>(execute: () => Promise<T>): Promise<T> {
  return toolCall.get()?.(execute) ?? execute();
}

/** Returns the SDK's `telemetry` option for the user's. */
export function watchOperations(
  control: RunControl,
  given: TelemetryOptions = {},
): TelemetryOptions {
  if (given.isEnabled === false) {
    return { recordInputs: false, recordOutputs: false, integrations: watcher(control, []) };
  }
  return { ...given, integrations: watcher(control, [given.integrations ?? registered()].flat()) };
}

function registered(): Telemetry[] {
  // A second copy of the SDK, such as that of `@ai-sdk/react`, declares this with its own types.
  return Object(globalThis).AI_SDK_TELEMETRY_INTEGRATIONS ?? [];
}

function watcher(control: RunControl, integrations: readonly Telemetry[]): Telemetry {
  // Events may follow the end of an operation, so it stays. The journal bounds their number.
  const operations = new Map<string, { report: Report; timeouts: Timeouts }>();
  const of = (event: unknown) => operations.get(Object(event).callId);
  const start = (span: Span, hook: Hook) => (event: object) =>
    of(event)?.report.start(span, hook, event);
  const end = (span: Span, hook: Hook) => (event: unknown) => {
    if (span === "operation") of(event)?.timeouts.stopWatching();
    return of(event)?.report.end(span, hook, Object(event));
  };
  // The SDK copies an event for each hook, so these are left out while nobody listens.
  const innerHooks: Telemetry = {
    onStepStart: start("step", "onStepStart"),
    onStepEnd: end("step", "onStepEnd"),
    onStepError: end("step", "onStepError"),
    onObjectStepStart: start("step", "onObjectStepStart"),
    onObjectStepEnd: end("step", "onObjectStepEnd"),
    onLanguageModelCallStart: start("model", "onLanguageModelCallStart"),
    onLanguageModelCallEnd: end("model", "onLanguageModelCallEnd"),
    onToolExecutionStart: (event) => start(spanOf(event.toolCall), "onToolExecutionStart")(event),
    onToolExecutionEnd: (event) => end(spanOf(event.toolCall), "onToolExecutionEnd")(event),
  };
  return {
    ...(integrations.length > 0 && innerHooks),
    onStart(event) {
      const { callId } = event;
      const report = new Report(control, integrations);
      operations.set(callId, { report, timeouts: new Timeouts(control, event) });
      if (integrations.length === 0) return;
      report.start("operation", "onStart", event);
      control.onStop(() => report.abandon(callId));
    },
    onEnd: end("operation", "onEnd"),
    onAbort: end("operation", "onAbort"),
    onError: end("operation", "onError"),
    executeLanguageModelCall({ execute, ...event }) {
      const operation = of(event);
      if (operation === undefined) return execute();
      const reported: Reported = (call) => operation.report.run("model", event, call);
      return modelCall.run({ timeouts: operation.timeouts, reported }, execute);
    },
    executeTool({ execute, ...event }) {
      const operation = of(event);
      if (operation === undefined) return execute();
      const reported: Reported = (call) => operation.report.run(spanOf(event), event, call);
      return operation.timeouts.runTool(() => toolCall.run(reported, execute)).catch((error) => {
        if (denialOf(error) !== undefined) operation.report.omit(spanOf(event));
        throw error;
      });
    },
  };
}

function spanOf({ toolCallId }: { readonly toolCallId: string }): Span {
  return `tool ${toolCallId}`;
}
