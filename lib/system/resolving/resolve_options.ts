/** The options to resolve a name. */

import type { NodeId } from "../../address.ts";
import { anything, checkOptions, duration } from "../../options.ts";

/**
 * Options to find an actor by name.
 *
 * @category Names
 */
export interface ResolveOptions {
  /** The only node to look on. Absent: all nodes. */
  readonly nodeId?: NodeId;
  /**
   * How long to wait until an actor has the name, in milliseconds. 0 does not wait.
   *
   * @default 0
   */
  readonly timeoutMs?: number | undefined;
  /** Ends the wait, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

const OPTIONS = { nodeId: anything, timeoutMs: duration, signal: anything, cls: anything };

/**
 * Checks the options.
 *
 * @throws {TypeError} An option is unknown.
 * @throws {RangeError} The timeout is out of range.
 */
export function checkResolveOptions(options: ResolveOptions): void {
  checkOptions("resolve", options, OPTIONS);
}
