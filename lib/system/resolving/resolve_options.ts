/**
 * The options to resolve a name.
 *
 * @module
 */

import { checkTimeout } from "../../actor/calls/call_options.ts";
import type { NodeId } from "../../address.ts";
import { checkNames } from "../../options.ts";

/** Options to find an actor by name. */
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

const RESOLVE_NAMES: ReadonlySet<string> = new Set(["nodeId", "timeoutMs", "signal", "cls"]);

/**
 * Checks the options.
 *
 * @throws {TypeError} An option is unknown.
 * @throws {RangeError} The timeout is out of range.
 */
export function checkResolveOptions(options: ResolveOptions): void {
  checkNames("resolve", options, RESOLVE_NAMES);
  checkTimeout(options.timeoutMs);
}
