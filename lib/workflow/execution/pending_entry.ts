/**
 * A step, sleep, wait or child that the workflow has asked for.
 *
 * @module
 */

import type { Step } from "./step.ts";
import type { StepPromise } from "./step_promise.ts";

/** It exists until its promise is settled. */
export interface PendingEntry extends PromiseWithResolvers<unknown> {
  /** Such as `"add#3"`. */
  readonly id: string;
  readonly promise: StepPromise;
  /** The number of the turn in which it was asked for. */
  readonly turn: number;
  step?: Step;
  signal?: AbortSignal;
  onAbort?: () => void;
}
