/**
 * Deletes a workflow run that has a parent, children or a slot, with its descendants. It takes
 * three stages, and each begins when the messages of the one before are delivered:
 *
 * 1. The run ends, and tells its parent, its children and the concurrency limiter. Afterwards each
 *    child is stored, and no late command can start it.
 * 2. It has its children delete themselves in the same way; see `children/child_runs.ts`.
 * 3. It deletes itself.
 *
 * The run stores its `deletion` at once, so its timer completes the work after a crash, or if the
 * caller gives up.
 */

import { isPulsingError } from "../../../base/errors.ts";
import { SCHEDULE_KEY } from "../../entity/key.ts";
import type { ChildDeletion, DeletionCause } from "../children/child_commands.ts";
import { deleted, hasUnsent } from "../errors.ts";
import { callRun } from "../messages/run_calls.ts";
import type { RunEnvironment } from "../run_environment.ts";
import { cancelAtOnce, cancelRun } from "./run_changes.ts";
import { RESUME, type RunLoader } from "./run_loader.ts";
import { hasEnded, hasKey } from "./run_fields.ts";

/**
 * How long the timer leaves a refused delete to the caller, who repeats it. Otherwise a repetition
 * could find a new run under the same id, and delete that one too.
 */
const LEFT_TO_CALLER_MS = 10_000;
/** How long an expiring run waits for the answer of its scheduler. */
const ANSWER_MS = 5_000;

/**
 * Asks whether the schedule may start the id of an expiring run again. Returns `undefined` at once
 * if the workflow has no schedule, or the id is not a time as a schedule writes it.
 */
export function mayBePlanned(env: RunEnvironment): Promise<boolean> | undefined {
  const { definition, services, workflow, entity: { key } } = env;
  if (definition.schedule === undefined || typeof key !== "string") return undefined;
  const time = Date.parse(key);
  if (Number.isNaN(time) || new Date(time).toISOString() !== key) return undefined;
  const call = { to: { workflow, id: SCHEDULE_KEY }, method: "mayStartPlanned", argument: time };
  return callRun(services, call, { timeoutMs: ANSWER_MS });
}

/**
 * Prepares the delete that a user has asked for.
 *
 * @throws {PulsingRuntimeError} If the run still has messages to deliver. The caller repeats the
 * delete.
 */
export async function prepareDelete(loader: RunLoader): Promise<void> {
  if (await advance(loader, "delete", LEFT_TO_CALLER_MS)) return;
  await loader.env.entity.save();
  throw hasUnsent(loader.env.label);
}

/** Deletes a run, or takes it to the next stage. Returns whether it is deleted. */
export async function tryDelete(loader: RunLoader, cause: DeletionCause): Promise<boolean> {
  const isReady = await advance(loader, cause, 0);
  if (isReady) loader.env.entity.delete();
  return isReady;
}

/**
 * Deletes a child for its parent. An open child may be cleaning up, which can take long, so the
 * parent does not wait for it. It is deleted when it has ended.
 */
export async function deleteChild(
  loader: RunLoader,
  { uid, cause }: ChildDeletion,
): Promise<"delivered" | "later"> {
  const { state } = loader.fields;
  // A child whose workflow sets its own `keepMs` does not expire with its parent.
  const isSpared = cause === "expiry" && loader.env.definition.hasKeepMs;
  // Another `uid` means that the child is gone, and its id is free or has another run.
  if (state.link?.uid !== uid || isSpared) return "delivered";
  if (hasEnded(state)) return await tryDelete(loader, cause) ? "delivered" : "later";
  await loader.change("delete", (run) => {
    state.deletion = { cause, at: loader.env.services.clock.wallTime() };
    // The child is cancelled already, unless an operator has retried it since.
    if (cause === "delete") cancelRun(run, "usual");
    return RESUME; // the run continues, which also stores the change
  });
  return "delivered";
}

/**
 * Begins the next stage if it is due. Returns whether only the last one is left. `cancelAtOnce`
 * updates `state` before it returns, with `hasUnsent` if a stage has messages. A stage without any
 * is followed by the next at once, so the recursion ends after the second.
 */
async function advance(loader: RunLoader, asked: DeletionCause, afterMs: number): Promise<boolean> {
  const { state } = loader.fields;
  const { label, services } = loader.env;
  const { deletion } = state;
  // A user's delete outranks an expiry, since it spares no child. `passedOn` is the cause with
  // which stage 2 has begun.
  const cause = deletion?.cause === "delete" ? "delete" : asked;
  if (deletion?.passedOn === cause && !state.hasUnsent) return true;
  // Unlike `RunLoader.change`, a delete has to go on if the journal cannot be loaded.
  // `load` also throws for a run that has not started. It returns the run in memory, or a copy.
  const run = await loader.load("delete").catch((error) => {
    if (isPulsingError(error) && error.retryable) throw error;
  });
  if (run === undefined) return true;
  const { children, round } = run.journal.history;
  const isQuiet = hasEnded(state) && !state.hasUnsent && !hasKey(state);
  // After a `continueWith`, the run may have had children that its journal no longer has.
  if (isQuiet && children === undefined && round === 1) return true;
  const passedOn = isQuiet ? cause : deletion?.passedOn;
  state.deletion = { cause, passedOn, at: services.clock.wallTime() + afterMs };
  run.attempts.abortAll(() => deleted(label));
  cancelAtOnce(loader, run);
  return !state.hasUnsent && await advance(loader, cause, afterMs);
}
