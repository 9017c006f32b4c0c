/** Runs a graph of LangGraph in a workflow. Copy this file and `ask.ts` to your app. */

import { Command, getConfig, INTERRUPT, isInterrupted, MemorySaver } from "@langchain/langgraph";
import type { StepContext, StepOptions, WorkflowContext } from "@pulsing/core";
import { ask } from "../ask.ts";

interface Graph<Input, State> {
  compile(options: { checkpointer: MemorySaver }): {
    invoke(input: Input | Command<unknown, never, never>, config: object): Promise<State>;
  };
}

/** What the nodes of one call of `runGraph` share. */
interface Scope {
  readonly run: WorkflowContext;
  /** The results of the steps that have a key. */
  readonly results: Map<string, Promise<[string, Uint8Array]>>;
}

/** LangGraph's own serializer, which keeps the classes of messages. */
const { serde } = new MemorySaver();

/** Runs a graph to its final state. Each `interrupt()` becomes a question in the run's output. */
export async function runGraph<Input, State>(
  run: WorkflowContext,
  builder: Graph<Input, State>,
  input: NoInfer<Input>,
): Promise<State> {
  // The checkpoints need no storage, since a replay builds them again from the stored steps.
  const graph = builder.compile({ checkpointer: new MemorySaver() });
  const scope: Scope = { run, results: new Map() };
  const config = { configurable: { thread_id: "run", scope }, signal: run.signal };
  let state = await graph.invoke(input, config);
  while (isInterrupted(state)) {
    const answers = state[INTERRUPT].map(async ({ id, value }) => [id, await ask(run, value)]);
    const resume = Object.fromEntries(await Promise.all(answers));
    state = await graph.invoke(new Command({ resume }), config);
  }
  return state;
}

/**
 * Runs the work of a node or tool as a step. Its result may contain messages.
 *
 * After an `interrupt()`, LangGraph runs the whole node again. Give the steps of such a node a
 * `key`: a second call with that key gets the result of the first.
 */
export async function step<T>(
  name: string,
  body: (step: StepContext) => T,
  options: StepOptions = {},
): Promise<Awaited<T>> {
  const scope: Scope | undefined = getConfig()?.configurable?.scope;
  if (scope === undefined) throw new Error(`Cannot run the step "${name}": call runGraph first`);
  const id = JSON.stringify([name, options.key]);
  const result = scope.results.get(id) ??
    scope.run.step(name, async (attempt) => serde.dumpsTyped(await body(attempt)), options);
  if (options.key !== undefined) scope.results.set(id, result);
  return await serde.loadsTyped(...await result);
}
