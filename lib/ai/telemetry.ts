/**
 * Keeps a replay from reporting its calls to the SDK's telemetry again.
 *
 * The SDK announces a call before anyone knows whether its step is stored. So each start is held
 * until a step really runs within it, or until it ends with a result that is new to the run.
 *
 * @module
 */

import type { Telemetry } from "ai";
import type { RunControl } from "../workflow/run_control.ts";

/** What has a start and an end: a call of the SDK, a round of its loop, or a call within that. */
export type Span = "operation" | "step" | "model" | `tool ${string}`;
export type Hook = Extract<keyof Telemetry, `on${string}`>;

interface Start {
  readonly hook: Hook;
  readonly event: object;
  isOmitted?: true;
  sent?: Promise<void>;
}

/** The events of one call of the SDK, in one execution of the workflow. */
export class Report {
  readonly #control: RunControl;
  readonly #starts = new Map<Span, Start>();
  #integrations: readonly Telemetry[];

  constructor(control: RunControl, integrations: readonly Telemetry[]) {
    this.#control = control;
    this.#integrations = integrations;
  }

  start(span: Span, hook: Hook, event: object): void {
    this.#starts.set(span, { hook, event });
  }

  /** Leaves out a call that has never begun, as the SDK does with one that is denied. */
  omit(span: Span): void {
    const start = this.#starts.get(span);
    if (start !== undefined) start.isOmitted = true;
  }

  async end(span: Span, hook: Hook, event: object): Promise<void> {
    const { sent, isOmitted } = this.#starts.get(span) ?? {};
    const isNew = sent !== undefined || !(isOmitted || this.#control.isReplaying());
    const opened = isNew ? this.#open(span) : undefined;
    this.#starts.delete(span);
    if (!isNew) return;
    await opened;
    await this.#send(hook, event);
    if (hook === "onStepEnd") await this.#send("onStepFinish", event);
  }

  /** Runs a model or a tool in the context that the integrations give it, such as its span. */
  async run<T>(span: Span, event: object, call: () => PromiseLike<T>): Promise<T> {
    await this.#open(span);
    const hook = span === "model" ? "executeLanguageModelCall" : "executeTool";
    const wrapped = this.#integrations.reduce(
      (execute, integration) => () =>
        Object(integration)[hook]?.({ ...event, execute }) ?? execute(),
      call,
    );
    return await wrapped();
  }

  /** Ends an operation whose execution has stopped. Integrations would keep its spans for ever. */
  abandon(callId: string): void {
    const reason = new DOMException("The run was unloaded, or has ended", "AbortError");
    const isOpen = this.#starts.get("operation")?.sent !== undefined;
    if (isOpen) void this.#send("onAbort", { callId, steps: [], reason });
    this.#integrations = [];
  }

  /** Sends the start of a span, after the starts of those around it. */
  async #open(span: Span): Promise<void> {
    const spans: Span[] = span === "operation" ? [span] : ["operation", "step", span];
    for (const start of spans.flatMap((one) => this.#starts.get(one) ?? [])) {
      start.sent ??= this.#send(start.hook, start.event);
      await start.sent;
    }
  }

  /** Never rejects. The SDK ignores the errors of integrations too. */
  async #send(hook: Hook, event: object): Promise<void> {
    await Promise.allSettled(
      this.#integrations.map(async (one) => await Object(one)[hook]?.(event)),
    );
  }
}
