/**
 * The part of workflows that is loaded when one is first used.
 *
 * ```text
 * handle ═ entity calls ═► RunKeeper ─► Execution ─► the workflow ─► Step ─► its function
 *                              │            │                          │
 *                              └────────── Journal ◄───────────────────┘
 *                                           │ History: what its records mean
 *                                           ▼
 *                          two stored lists, the state and one timer of the entity
 * ```
 *
 * @module
 */

export { awaitResult, followOutput } from "./following.ts";
export { runKeys } from "./run_keys.ts";
export { RunKeeper } from "./run/run_keeper.ts";
