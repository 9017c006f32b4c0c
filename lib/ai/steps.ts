/** The steps that one call of `durable` takes in its run. */

import type { UIMessageChunk } from "ai";
import type { StepContext, StepOptions, WorkflowContext } from "../workflow/workflow_types.ts";

/** Adds a chunk of the UI message to the run's output. */
export type Show = (chunk: UIMessageChunk) => Promise<void>;

/** Begins steps unless the run is cancelled, and decides whether they emit. */
export class Steps {
  readonly run: WorkflowContext;
  readonly isEmitting: boolean;
  readonly pageTools: readonly string[];

  constructor(
    run: WorkflowContext,
    { isEmitting, pageTools }: {
      readonly isEmitting: boolean;
      readonly pageTools: readonly string[];
    },
  ) {
    this.run = run;
    this.isEmitting = isEmitting;
    this.pageTools = pageTools;
  }

  /**
   * Runs a step.
   *
   * @throws The cancel of the run. The SDK hands the errors of tools to the model and goes on, so each
   * later step has to be refused.
   */
  async take<T>(
    name: string,
    body: (step: StepContext, show: Show) => Promise<T>,
    options: StepOptions = {},
  ): Promise<T> {
    this.run.signal.throwIfAborted();
    return await this.run.step(name, (step) => body(step, this.#showIn(step)), options);
  }

  /**
   * Emits chunks for workflow code, which can do that only in a step.
   *
   * If they end with the output of a tool, that is the step's result, so the live page shows it.
   */
  async show(name: string, chunks: readonly UIMessageChunk[], options: object = {}): Promise<void> {
    if (!this.isEmitting || this.run.signal.aborted) return;
    await this.take(name, async (_step, show) => {
      for (const chunk of chunks) await show(chunk);
      return Object(chunks.at(-1)).output ?? undefined;
    }, options);
  }

  /** Marks the calls of the page's tools, which a chat holds back until the run waits for them. */
  #showIn({ emit }: StepContext): Show {
    if (!this.isEmitting) return () => Promise.resolve();
    return (chunk) => {
      const isForPage = chunk.type === "tool-input-available" &&
        this.pageTools.includes(chunk.toolName);
      return emit(isForPage ? { ...chunk, isForPage } : chunk);
    };
  }
}

/**
 * Adds the SDK's signal, which carries its timeouts, to the options of a step.
 *
 * A step that is not cancellable does not get it, since it may be `run.signal`.
 */
export function withSignal(options: StepOptions, signal: AbortSignal | undefined): StepOptions {
  if (signal === undefined || options.cancellable === false) return options;
  return {
    ...options,
    signal: options.signal ? AbortSignal.any([options.signal, signal]) : signal,
  };
}
