/** Lets a run put a question to a person. */

import type { WorkflowContext } from "@pulsing/core";

/** An item of a run's output. To answer it, send `event` to the run. */
export interface Question {
  readonly event: string;
  readonly question: unknown;
}

/** Adds a question to the run's output, and waits for its answer, which may come days later. */
export async function ask(run: WorkflowContext, question: unknown): Promise<unknown> {
  const event = await run.step("ask", async ({ stepId, emit }) => {
    const event = `answer:${stepId}`;
    await emit({ event, question } satisfies Question);
    return event;
  });
  return await run.waitFor(event);
}
