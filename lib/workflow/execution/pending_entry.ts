/**
 * A step, sleep, wait or child that the workflow has asked for.
 *
 * @module
 */

import type { Step } from "./step.ts";
import type { StepPromise } from "./step_promise.ts";

/** An entry that the workflow has asked for, until its promise is settled. */
export interface PendingEntry extends PromiseWithResolvers<unknown> {
  /** The entry's name and count, such as `"add#3"`. */
  readonly id: string;
  readonly promise: StepPromise;
  /** The number of the turn in which the workflow asked for the entry. */
  readonly turn: number;
  step?: Step;
  signal?: AbortSignal;
  onAbort?: () => void;
}
