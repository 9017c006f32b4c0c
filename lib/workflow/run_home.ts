/**
 * What the parts of a loaded run need of the whole.
 *
 * @module
 */

import type { Ending } from "./execution/run_end.ts";
import type { Journal } from "./journal/journal.ts";
import type { OpenAttempts } from "./run/open_attempts.ts";
import type { RunEnvironment } from "./run_environment.ts";

/** One run on the node that has its key. */
export interface RunHome {
  readonly env: RunEnvironment;
  readonly journal: Journal;
  readonly attempts: OpenAttempts;
  /** False until a replay is seen to survive, without a slot, and while the run leaves this node. */
  readonly mayBegin: boolean;
  /** Whether its steps have to wait for a slot. */
  readonly lacksSlot: boolean;
  /** Writes what the journal has gathered. Never rejects: after a failure the run has stopped here. */
  write(): Promise<void>;
  /** The same, once the running microtasks have added what they have. */
  writeSoon(): void;
  /** Counts the items of a step in the stored output, from an index on. */
  countItems(step: string, from: number): Promise<number>;
  /** The journal has the end of the step's attempt. */
  onAttemptEnd(step: string): void;
  /** Tells the execution that the journal has the end of a child. */
  onChildEnd(step: string): void;
  /** The workflow has been replayed, and the process is still alive. */
  onReplayed(): void;
  /** Ends the run. */
  end(ending: Ending): void;
}
