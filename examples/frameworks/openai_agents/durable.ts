/** Runs agents of the OpenAI Agents SDK in a workflow. Copy this file and `ask.ts` to your app. */

import { AsyncLocalStorage } from "node:async_hooks";
import * as agents from "@openai/agents";
import type { StepContext, StepOptions, WorkflowContext } from "@pulsing/core";
import { ask } from "../ask.ts";

/** Through this, models and tools find their run, also behind a handoff or `asTool()`. */
const currentRun = new AsyncLocalStorage<WorkflowContext>();

/** Runs an agent to its final output. Its text and its requests for approval go to the output. */
export function runAgent<Context, Output extends agents.AgentOutputType>(
  run: WorkflowContext,
  agent: agents.Agent<Context, Output>,
  input: string | agents.AgentInputItem[],
  settings: { context?: Context; maxTurns?: number } = {},
): Promise<Awaited<ReturnType<typeof agents.run<typeof agent, Context>>>["finalOutput"]> {
  const options = { ...settings, stream: true, signal: run.signal } as const;
  return currentRun.run(run, async () => {
    let result = await agents.run(agent, input, options);
    while (true) {
      await result.completed;
      run.signal.throwIfAborted();
      const { state, interruptions } = result;
      if (interruptions.length === 0) return result.finalOutput;
      await Promise.all(interruptions.map(async (call) => {
        const answer = await ask(run, { tool: call.name, input: call.arguments });
        if (answer === true) state.approve(call);
        else state.reject(call);
      }));
      result = await agents.run(agent, state, options);
    }
  });
}

/**
 * Runs the work of a tool as a step. After a throw it is not repeated. After a crash it is, with
 * the same `stepId`, which `attempts: 1` would prevent.
 */
export function step<T>(
  name: string,
  body: (step: StepContext) => T,
  options?: StepOptions,
): Promise<Awaited<T>> {
  const run = currentRun.getStore();
  if (run === undefined) throw new Error(`Cannot run the step "${name}": call runAgent first`);
  return run.step(name, body, { retryAfter: () => "never", ...options });
}

/** Makes each call of a provider's models a step. */
export function inSteps(provider: agents.ModelProvider): agents.ModelProvider {
  return { getModel: async (name) => modelInSteps(await provider.getModel(name)) };
}

function modelInSteps(model: agents.Model): agents.Model {
  return {
    async getResponse(request) {
      const response = await step("model", async ({ signal }) => {
        return structuredClone(await model.getResponse({ ...request, signal })); // plain data
      }, { retryAfter });
      const { requestUsageEntries = [], ...totals } = response.usage;
      return { ...response, usage: new agents.Usage({ ...totals, requestUsageEntries }) };
    },
    // Readers of the run get the text as it arrives. The SDK needs only the last event.
    async *getStreamedResponse(request) {
      yield await step("model", async ({ signal, emit }) => {
        for await (const event of model.getStreamedResponse({ ...request, signal })) {
          if (event.type === "output_text_delta") await emit(event.delta);
          if (event.type === "response_done") return structuredClone(event);
        }
        throw new Error("The model's answer has broken off");
      }, { retryAfter });
    },
  };
}

/** A request that the provider has refused would be refused again. */
function retryAfter(error: unknown): "never" | undefined {
  const status = error instanceof Error && "status" in error ? Number(error.status) : 0;
  return [400, 401, 403, 404, 422].includes(status) ? "never" : undefined;
}
