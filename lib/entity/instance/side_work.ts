/**
 * Work that an instance does beside its calls, as a workflow does with its steps.
 *
 * @module
 */

import type { Envelope } from "../../actor/calls/envelope.ts";
import { runAcrossTurns } from "../../actor/current_call.ts";
import { replaced } from "../errors.ts";
import type { EntityCell } from "./entity_cell.ts";

/** What the slot of a key needs to know about such work. */
export interface SideWork {
  /** While this holds, the entity does not sleep and its key is not handed over. */
  readonly isBusy: boolean;
  /**
   * Ends the work for good, because the key moves or the node shuts down. It may be called again.
   *
   * @returns Resolves when it is no longer busy, and never rejects; `undefined` if it is not busy.
   */
  finish(): Promise<void> | undefined;
}

/**
 * Runs synchronous code as a turn of this very instance, as soon as no code of a call is running.
 *
 * It does not go through the mailbox, so it also works while the key is being given up.
 *
 * @returns Resolves when its changes and all earlier ones are stored.
 */
export async function turnBeside(
  cell: EntityCell,
  envelope: Envelope,
  body: () => void,
): Promise<void> {
  const transactions = cell.body?.transactions;
  while (transactions?.running !== undefined) await transactions.whenFree();
  if (transactions === undefined || !cell.writer.isOpen) throw replaced(cell.label);
  await runAcrossTurns(envelope, () => transactions.run(envelope, body, { succeeded: () => {} }));
  cell.wake(); // counts as a use
}
