/**
 * Watches the running code of a workflow for mistakes that do not stop its run, and logs warnings.
 * It finds three:
 *
 * - The workflow returns without having awaited a step, sleep, wait or child run (an "entry").
 * - A wait that has lost a `Promise.race` is still open, and will take the event that a later wait
 *   of the same name expects.
 * - A cancelled workflow asks again for what the cancel has ended, as in a loop that catches all
 *   errors.
 *
 * @module
 */

import { type Entry, nameOf } from "../journal/history.ts";
import type { ReplayableRun } from "../owning_run.ts";
import { WARNINGS } from "../warnings.ts";
import type { PendingEntry } from "./pending_entries.ts";
import type { Step } from "./step.ts";

/**
 * Watches one call of a workflow's function. The `Execution` of that call tells it when the
 * workflow asks for an entry, gets a result, or returns. It only logs, and changes nothing in the
 * run.
 */
export class UsageWarnings {
  readonly #run: ReplayableRun;
  readonly #pending: ReadonlyMap<string, PendingEntry>;
  /**
   * The names of the likely winners of races, by `PendingEntry.iteration`.
   *
   * A `Promise.race` cannot be observed, so it is guessed. The workflow gets its results one at a
   * time, each in an iteration of the loop in `execution_loop.ts`. The entries that it asks for
   * between two results have the same `iteration`, and may be rivals, as `a` and `b` are in
   * `Promise.race([a, b])`. The winner is the last of them to settle while another entry was still
   * pending.
   */
  readonly #winners = new Map<number, string>();
  /**
   * The names of the entries that the run's cancel has ended. The first request for one of these
   * names clears them all, so that a cancel causes at most one warning.
   */
  readonly #cancelledNames = new Set<string>();

  /** @param pending The entries that the execution has not settled yet. */
  constructor(run: ReplayableRun, pending: ReadonlyMap<string, PendingEntry>) {
    this.#run = run;
    this.#pending = pending;
  }

  /** Notes an entry that has just been settled. */
  onSettled({ id, iteration }: PendingEntry, { end }: Entry): void {
    if (this.#pending.size > 0) this.#winners.set(iteration, nameOf(id));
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
   * name was opened in the same iteration, and has settled. In other cases, waits of one name are
   * meant to share the events.
   *
   * For example, `Promise.race([run.waitFor("reply"), run.sleep("limit", …)])` times out, and the
   * workflow calls `run.waitFor("reply")` again. The first wait would get the next reply.
   */
  checkWait(step: string, earlier: Entry | undefined): void {
    const rival = earlier && this.#pending.get(earlier.step);
    // `isUsed` says that the workflow has awaited the promise, or has passed it to `Promise.race`
    // or the like. An aborted wait takes no event.
    if (!rival?.promise.isUsed || rival.signal?.aborted) return;
    const name = nameOf(rival.id);
    if ((this.#winners.get(rival.iteration) ?? name) === name) return;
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
