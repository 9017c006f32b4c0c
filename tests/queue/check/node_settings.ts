/**
 * What the check passes to its processes when they start.
 *
 * @module
 */

import type { CheckedQueue } from "./queue_users.ts";

/** The settings of one process. */
export interface NodeSettings {
  /** The folder of the journals. */
  readonly folder: string;
  /** When the run began, in milliseconds since 1970. All processes are on one machine. */
  readonly beganAt: number;
  readonly queue: CheckedQueue;
}
