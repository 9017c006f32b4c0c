/**
 * The entry to the implementation of workflows, which `workflow.ts` loads when a workflow is first
 * used. Each run of a workflow is an entity, with these parts:
 *
 * ```text
 * handle ═ entity calls ═► RunController ─► LoadedRun ─► Execution ─► the workflow ─► Step
 *                              ▲          │    │                                    │ begins
 *                              ║          │   OpenAttempts ◄─ items, outcome ─ Attempt ─► its function
 *                              ║          ▼    ▼                                    │
 *                              ║          Journal ─► two stored lists, the state    │ once the instance
 *                              ║                     and one timer of the entity    ▼ has ended
 *                              ╚═══════════════════ entity calls ═══════════════ Reporter
 * ```
 *
 * Double lines are calls that may cross nodes. The user's handle calls the run's entity, whose
 * `RunController` loads the run into memory as a `LoadedRun`. An `Execution` is one call of the
 * workflow's function, and an `Attempt` one call of a step's function. The attempt gives its
 * streamed items and its outcome to `OpenAttempts`, which records them in the `Journal`, the run's
 * stored history. If the entity has meanwhile moved or left memory, the `Reporter` sends them by a
 * call.
 *
 * Begin with `run/loaded_run.ts`, which says when a run is replayed, stored and unloaded.
 * `execution/execution.ts` shows how the workflow's calls become entries, and how those settle.
 *
 * `run/` lives and ends with one instance of the run's entity, and `execution/` with one call of
 * the workflow's function. `attempt/` belongs to the node, so a step goes on when its run moves or
 * cannot be stored. `journal/` has the records and their meaning. `children/` and `limits/` tie a
 * run to other entities, through the outbox in `messages/`. `schedule/` starts runs by the calendar.
 * `rates/` makes steps wait for a rate limit.
 *
 * @module
 */

export { countRuns, listRuns, runKeys } from "./run_queries.ts";
export {
  awaitResult,
  followOutput,
  force,
  repeat,
  retryFrom,
  statusWithValues,
} from "./handle_calls.ts";
export { ConcurrencyLimiter } from "./limits/concurrency_limiter.ts";
export { RunController } from "./run/run_controller.ts";
export { followRun } from "./run/run_progress.ts";
export { keepSchedule, Scheduler } from "./schedule/scheduler.ts";
export { deliverToRun } from "./stored_requests.ts";
