/**
 * The arguments and results of a run, for the command and the live page.
 *
 * @module
 */

import { isPulsingError } from "../errors.ts";
import type { RunStatus, WorkflowRun } from "../workflow/workflow_types.ts";

/** A status with its values, and with the result of a run that is done. */
export interface InspectedRun extends RunStatus {
  readonly result?: unknown;
}

/** A run on a node of version 0.2.0 has no values, but has its result. */
export async function inspectRun(run: WorkflowRun, lastSteps: number): Promise<InspectedRun> {
  const options = lastSteps === Infinity ? {} : { lastSteps };
  const status = await run.status({ ...options, values: true }).catch((error) => {
    if (isPulsingError(error, "unsupported")) return run.status(options);
    throw error;
  });
  return status.state === "done" ? { ...status, result: await run.result() } : status;
}

/** The values of the run as a whole, each with its title. Those that it lacks are left out. */
export function valuesOf({ args, user, result }: InspectedRun): [title: string, value: unknown][] {
  const all: [string, unknown][] = [
    ["Arguments", args?.length ? args : undefined],
    ["User", user],
    ["Result", result],
  ];
  return all.filter(([, value]) => value !== undefined);
}
