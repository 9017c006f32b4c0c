/**
 * The options of `$stop` and `system.stop`, and the three ways to end an actor from outside: stop,
 * drain and kill.
 *
 * @module
 */

import { boolean, checkOptions, type OptionTable } from "../../base/options.ts";

/**
 * The options of `$stop` and `system.stop`.
 *
 * @category Actors
 */
export interface StopOptions {
  /**
   * Whether the actor first handles the messages that wait for it, including all that the caller
   * has sent. New messages are refused.
   *
   * Its calls may take any time. Streams that are still open after the last one fail. A stop
   * without `drain`, or a kill, cuts the wait short.
   *
   * @default false
   */
  readonly drain?: boolean | undefined;
}

/**
 * How an actor is ended: by a stop, by a stop after its waiting messages, or at once.
 *
 * @category Actors
 */
export type EndMode = "stop" | "drain" | "kill";

const OPTIONS = { drain: boolean } satisfies OptionTable<StopOptions>;

/**
 * Reads the options of a stop.
 *
 * @throws {TypeError} An option is unknown or has the wrong type.
 */
export function endModeOf(options: StopOptions | undefined): EndMode {
  if (options === undefined) return "stop";
  checkOptions("stop", options, OPTIONS);
  return options.drain === true ? "drain" : "stop";
}
