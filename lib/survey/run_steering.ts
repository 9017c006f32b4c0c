/**
 * Retries and cancels a run for the command and the live page, and says what has come of it.
 *
 * @module
 */

import { runSearch } from "../entity/workflow_support.ts";
import { PulsingRuntimeError } from "../errors.ts";
import type { ActorSystem } from "../system/actor_system.ts";
import { hostOf } from "../system/services/service_host.ts";
import { hasEnded, pauseOf, type RunSummary } from "../workflow/run/run_fields.ts";
import { workflow } from "../workflow/workflow.ts";
import type { RunAddress, RunPause, WorkflowRun } from "../workflow/workflow_types.ts";
import { sleep } from "../world/clock.ts";
import { shownKey } from "./entity_queries.ts";
import { timeLimit } from "./timeout_signal.ts";

/** How long the try of a paused run is waited for, and how often its record is read meanwhile. */
const TRY_MS = 5_000;
const POLL_MS = 50;

/** What a person is told after the cancel of a run that stays paused. */
export const CANCEL_IS_KEPT =
  "It is paused, so the cancel waits until it continues. A cancel with force ends it at once.";

/** A run, and how it is called. */
export interface SteeredRun extends RunAddress {
  readonly force: boolean;
  readonly timeoutMs: number;
  readonly signal: AbortSignal;
}

/**
 * Retries a run, and returns a sentence about the outcome.
 *
 * @throws {PulsingRuntimeError} kind `"wrong-state"`: it cannot be retried, or is paused afterwards.
 */
export async function retryRun(system: ActorSystem, run: SteeredRun): Promise<string> {
  const before = await handleOf(system, run).status({ lastSteps: 0 });
  const summary = await steer(system, run, "retry");
  const id = shownKey(run.id);
  const pause = pauseOf(summary);
  if (summary.state === "failed") {
    const { error } = await handleOf(system, run).status({ lastSteps: 0 });
    return `Run "${id}" has failed: ${error}`;
  }
  if (before.state !== "failed" && hasEnded(summary)) {
    return `Run "${id}" has ended as "${summary.state}".`;
  }
  if (pause === undefined) return `Run "${id}" continues.`;
  const reason = pause.error.replace(/^Cannot .*? of workflow "[\w-]+": /, "");
  const state = summary.lease ? "its try is not over yet, and it was paused" : "it stays paused";
  throw new PulsingRuntimeError(`Cannot retry "${id}": ${state}, as ${reason}`, {
    kind: "wrong-state",
  });
}

/** Cancels a run, and returns the pause that holds the cancel back, if any. */
export async function cancelRun(
  system: ActorSystem,
  run: SteeredRun,
): Promise<RunPause | undefined> {
  return pauseOf(await steer(system, run, "cancel"));
}

/** Calls a run, and waits for the replay that the call has caused, which may pause it or end a pause. */
async function steer(
  system: ActorSystem,
  run: SteeredRun,
  method: "retry" | "cancel",
): Promise<RunSummary> {
  const services = hostOf(system);
  const { clock } = services;
  const { workflow: name, id, force, ...options } = run;
  await handleOf(system, run)[method]({ force });
  const deadline = clock.now() + TRY_MS;
  for (;;) {
    await sleep(clock, POLL_MS, options.signal);
    using limit = timeLimit(clock, `read the run after its ${method}`, options);
    const summary: RunSummary = Object(
      await runSearch(services, name, limit.signal).storedState(id),
    );
    if (!isReplaying(summary) || clock.now() >= deadline) return summary;
  }
}

function handleOf(system: ActorSystem, run: SteeredRun): WorkflowRun {
  const { timeoutMs, signal } = run;
  return workflow(run.workflow).at(run.id, { system }).$with({ timeoutMs, signal });
}

/** A paused run has a lease during a try. The lease of any run counts a replay until it is over. */
function isReplaying(summary: RunSummary): boolean {
  const { lease } = summary;
  return lease !== undefined && (lease.replays > 0 || pauseOf(summary) !== undefined);
}
