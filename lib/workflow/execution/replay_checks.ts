/**
 * Deals with the recorded entries that a replay does not ask for.
 *
 * Usually a change of the code has dropped them, and they are skipped. After a retry, such a step may
 * be one that only the failed execution has reached, such as a refund in a `catch`.
 *
 * @module
 */

import { mayBeUndone } from "../errors.ts";
import { type Entry, hasEffects, nameOf } from "../journal/history.ts";
import type { RunHome } from "../run_home.ts";
import { WARNINGS } from "../warnings.ts";

/** Compares one execution with the journal. */
export class ReplayChecks {
  readonly #home: RunHome;
  readonly #counts: ReadonlyMap<string, number>;

  /** @param counts How often the execution has asked for each name so far. */
  constructor(home: RunHome, counts: ReadonlyMap<string, number>) {
    this.#home = home;
    this.#counts = counts;
  }

  /**
   * Forgets the steps that a forced retry has left out.
   *
   * @returns The error that ends the run, if a retry without `force` has left out a step.
   */
  checkRetry(): Error | undefined {
    const { journal } = this.#home;
    const { label } = this.#home.env;
    const { retry, cancel } = journal.history;
    if (retry === undefined || cancel !== undefined) return undefined;
    for (const { step } of this.#unasked().filter(isEndedStep)) {
      if (retry === "usual") {
        return mayBeUndone(label, `step "${step}" has run, and the workflow no longer asks for it`);
      }
      journal.add({ kind: "forgotten", step });
    }
    return undefined;
  }

  /** At the end of the replay: skips the open entries that were left out, and warns. */
  skipOpen(): void {
    const { journal, attempts } = this.#home;
    const { entity } = this.#home.env;
    const unasked = this.#unasked();
    for (const { step, end, isSkipped } of unasked) {
      // A running attempt is left to finish, since the workflow may still come to it.
      const isOpen = end === undefined && !isSkipped && !attempts.has(step);
      if (isOpen) journal.add({ kind: "skipped", step });
    }
    const [first] = unasked;
    if (first !== undefined) entity.warn(WARNINGS.notAsked, { step: first.step });
  }

  /** When the run fails: skips the steps that new code has dropped, so that they allow a retry. */
  skipEnded(): void {
    const { journal } = this.#home;
    if (journal.history.retry !== undefined) return;
    const dropped = this.#unasked().filter(isEndedStep);
    for (const { step } of dropped) journal.add({ kind: "skipped", step });
  }

  #unasked(): Entry[] {
    return [...this.#home.journal.history.entries.values()].filter(({ step }) => {
      const name = nameOf(step);
      return Number(step.slice(name.length + 1)) > (this.#counts.get(name) ?? 0);
    });
  }
}

function isEndedStep(entry: Entry): boolean {
  return hasEffects(entry) && entry.end !== undefined && !entry.isSkipped;
}
