/**
 * Decides whether a queue's bucket gives a consumer group a new job next, or a delayed or retried
 * one that is due. It shares the starts between the two kinds.
 *
 * A turn begins with all jobs that are due at that moment. Jobs that become due during the turn wait
 * until as many new jobs have started. So jobs that keep postponing themselves get at most half of the
 * starts while new ones wait, and a backlog does not delay a retry for long.
 *
 * @module
 */

/** The current turn of one group at one bucket. It is not stored. */
export class DueShare {
  #beganAt: number | undefined = undefined;
  /**
   * How many more due jobs than new ones have started in this turn. While it is positive, new jobs
   * go before the jobs that have become due during the turn.
   */
  #owed = 0;

  /** Whether a due job waits for a new one. If it does not, a new turn may have begun. */
  mustWait(dueAt: number, now: number, { hasNew }: { readonly hasNew: boolean }): boolean {
    if (this.#beganAt !== undefined && dueAt <= this.#beganAt) return false;
    if (this.#owed > 0 && hasNew) return true;
    this.#beganAt = now;
    this.#owed = 0;
    return false;
  }

  onStart(job: "due" | "new"): void {
    this.#owed = Math.max(0, this.#owed + (job === "due" ? 1 : -1));
  }
}
