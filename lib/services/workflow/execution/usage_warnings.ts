/**
 * Watches the running code of a workflow for mistakes that do not stop its run, such as a step that
 * is never awaited, and logs warnings.
 *
 * An _entry_ is a step, sleep, wait or child run that the workflow has asked for. Entries have the
 * same `turn` if no other was settled between the requests for them, as in a `Promise.race`.
 *
 * @module
 */

import { type Entry, nameOf } from "../journal/history.ts";
import type { ReplayableRun } from "../owning_run.ts";
import { WARNINGS } from "../warnings.ts";
import type { PendingEntry } from "./pending_entries.ts";
import type { Step } from "./step.ts";

/** Watches one execution for mistakes. It only logs, and changes nothing that the workflow gets. */
export class UsageWarnings {
  readonly #run: ReplayableRun;
  readonly #pending: ReadonlyMap<string, PendingEntry>;
  /**
   * The likely winners of races. Of the entries that were opened in a turn, this has the name of
   * the last to settle while another entry was still pending.
   */
  readonly #winners = new Map<number, string>();
  /** The names of the entries that the cancel has ended, until the workflow reuses such a name. */
  readonly #cancelledNames = new Set<string>();

  /** @param pending The entries that the execution has not settled yet. */
  constructor(run: ReplayableRun, pending: ReadonlyMap<string, PendingEntry>) {
    this.#run = run;
    this.#pending = pending;
  }

  /** Notes an entry that has just been settled. */
  onSettled({ id, turn }: PendingEntry, { end }: Entry): void {
    if (this.#pending.size > 0) this.#winners.set(turn, nameOf(id));
    if (end?.kind === "cancelled") this.#cancelledNames.add(nameOf(id));
  }

  /**
   * Warns if a cancelled workflow asks again for a name that the cancel has ended. A replay finds
   * the new entry in the journal, and does not warn again.
   */
  checkAsk(name: string, step: string): void {
    if (!this.#cancelledNames.has(name)) return;
    this.#cancelledNames.clear();
    if (this.#entry(step) === undefined) {
      this.#run.env.entity.warn(WARNINGS.cancelIgnored, { step });
    }
  }

  /**
   * Warns of an earlier wait for the same event that seems to have lost a race: an entry of another
   * name was opened in the same turn, and has settled. In other cases, waits of one name are meant
   * to share the events.
   */
  checkWait(step: string, earlier: Entry | undefined): void {
    const rival = earlier && this.#pending.get(earlier.step);
    if (!rival?.promise.isUsed || rival.signal?.aborted) return;
    const name = nameOf(rival.id);
    if ((this.#winners.get(rival.turn) ?? name) === name) return;
    this.#run.env.entity.warn(WARNINGS.rivalWait, { step, earlier: rival.id });
  }

  /** Warns of an entry that the workflow has forgotten to await when it returns. */
  checkReturn(notBegun: readonly Step[]): void {
    const isOpen = ({ id }: PendingEntry | Step) => this.#entry(id)?.end === undefined;
    const unused = this.#pending.values().find((pending) =>
      !pending.promise.isUsed && isOpen(pending)
    );
    // A step that has not begun suggests that the workflow did not await the function that asked
    // for it. But after a race, the step may just belong to the losing branch.
    const step = unused ?? (this.#winners.size === 0 ? notBegun.find(isOpen) : undefined);
    if (step !== undefined) this.#run.env.entity.warn(WARNINGS.notAwaited, { step: step.id });
  }

  #entry(id: string): Entry | undefined {
    return this.#run.journal.history.entries.get(id);
  }
}
