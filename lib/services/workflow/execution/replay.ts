/**
 * Matches the steps, sleeps, waits and child runs that a workflow's code asks for (its "entries")
 * with those in the run's journal.
 *
 * Entries are matched by id, and not by position. The third call of `run.step("add", …)` gets the
 * id `"add#3"`, whatever else the workflow has asked for in between. An entry with the option `key`
 * has that key in place of the count.
 *
 * `replay_rules.ts` decides about recorded entries that the code no longer asks for, and this file
 * records those decisions.
 *
 * @module
 */

import { changedKind, keyIsUsed, leftOut, takesLaterStep } from "../errors.ts";
import { type Entry, nameOf } from "../journal/history.ts";
import { countIn, idInRound } from "../journal/rounds.ts";
import { keyedId, keyOf } from "../journal/step_keys.ts";
import type { ReplayableRun } from "../owning_run.ts";
import { WARNINGS } from "../warnings.ts";
import {
  decideUnasked,
  isPastRecords,
  type ReplayMoment,
  type ReplayProgress,
} from "./replay_rules.ts";

/** Where an execution stands when its workflow asks for an entry. */
export interface AskingPoint {
  /** The entry whose end has resumed the workflow. */
  readonly lastSettled: Entry | undefined;
  /** The entries that the workflow still waits for, by id. */
  readonly pending: ReadonlyMap<string, unknown>;
}

/**
 * Compares one call of the workflow's function with the journal. If a method returns an error, the
 * caller has to end the run with that error.
 */
export class Replay {
  readonly #run: ReplayableRun;
  /** How often the workflow has asked for each name. */
  readonly #counts = new Map<string, number>();
  /** The ids of the steps and children with a `key` that the workflow has asked for. */
  readonly #keyed = new Set<string>();
  #isOver = false;

  constructor(run: ReplayableRun) {
    this.#run = run;
  }

  /**
   * The id of the next entry of a name, such as `"add#3"`. A replay finds the entry by this id.
   *
   * @throws {TypeError} The workflow has used the key under this name before.
   */
  nextId(name: string, key?: string): string {
    // After a `continueWith`, ids include the number of the round, so that none occurs twice.
    const { round } = this.#run.journal.history;
    if (key === undefined) return idInRound(`${name}#${this.#countOf(name) + 1}`, round);
    const id = idInRound(keyedId(name, key), round);
    if (this.#keyed.has(id)) throw keyIsUsed(name, key);
    return id;
  }

  /** Notes that the workflow has asked for an entry. `id` is what `nextId` returned for `name`. */
  count(name: string, id: string): void {
    if (keyOf(id) === undefined) this.#counts.set(name, this.#countOf(name) + 1);
    else this.#keyed.add(id);
  }

  /** The recorded entries that the workflow has not asked for. */
  unasked(): Entry[] {
    return [...this.#run.journal.history.entries.values()].filter(({ step }) =>
      !this.hasAsked(step)
    );
  }

  hasAsked(id: string): boolean {
    if (keyOf(id) !== undefined) return this.#keyed.has(id);
    return countIn(id) <= this.#countOf(nameOf(id));
  }

  /**
   * Returns an error if the workflow asks for a recorded entry as another kind, such as a sleep for
   * a step, or asks for it too early after a repair.
   *
   * A repair is a retry of one failed item of a batch (a step or child with a `key`) that keeps the
   * results of the later items. A kept entry without a key `follows` one of those items. If the
   * workflow asks for the entry before that item, it means another call of the same name, and must
   * not get the recorded result.
   *
   * While the repaired item is pending, only other branches of the workflow go on. Their own steps
   * may overtake the later items, so those branches are checked only right after they have finished
   * an item.
   */
  checkRecorded(entry: Entry, kind: Entry["kind"], point: AskingPoint): Error | undefined {
    const { env: { label }, journal: { history } } = this.#run;
    if (entry.kind !== kind) return changedKind(label, entry, kind);
    if (entry.follows === undefined || this.hasAsked(entry.follows)) return undefined;
    const repairs = history.repairs.filter(({ step }) => this.hasAsked(step));
    const isOtherBranch = repairs.some(({ step }) => point.pending.has(step));
    const isAfterItem = keyOf(point.lastSettled?.step ?? "") !== undefined;
    if (repairs.length === 0 || (isOtherBranch && !isAfterItem)) return undefined;
    return takesLaterStep(label, entry);
  }

  /**
   * Ends the replay once the workflow has gone beyond what the journal has recorded, and warns if
   * the workflow has left out a recorded entry.
   */
  onProgress(progress: ReplayProgress): Error | undefined {
    if (this.#isOver || !isPastRecords(this.#run.journal.history, progress)) return undefined;
    this.#isOver = true;
    const refusal = this.#handleUnasked("past-records");
    if (refusal !== undefined) return refusal;
    // An entry with `isAhead` comes after a step that is being retried, so it may still be asked
    // for.
    const first = this.unasked().find(({ isAhead }) => !isAhead);
    if (first !== undefined) this.#run.env.entity.warn(WARNINGS.notAsked, { step: first.step });
    return undefined;
  }

  /** Decides about the left-out entries of a workflow that returns before its replay is over. */
  onReturn(): Error | undefined {
    return this.#isOver ? undefined : this.#handleUnasked("return");
  }

  /** Skips the finished steps that new code has dropped, so that the failed run can be retried. */
  onFailure(): void {
    this.#handleUnasked("failure");
  }

  /**
   * Records the decision about each entry that the workflow has not asked for. If any decision is
   * `"refuse"`, it records nothing, and returns the error for the run.
   */
  #handleUnasked(moment: ReplayMoment): Error | undefined {
    const { journal, attempts, env } = this.#run;
    const { retry, cancel } = journal.history;
    const decide = (entry: Entry) =>
      decideUnasked(entry, { moment, retry, cancel, hasAttempt: attempts.has(entry.step) });
    const { refuse = [], forget = [], skip = [] } = Object.groupBy(this.unasked(), decide);
    const [refused] = refuse;
    if (refused !== undefined) return leftOut(env.label, refused.step);
    for (const { step } of forget) journal.add({ kind: "forgotten", step });
    for (const { step } of skip) journal.add({ kind: "skipped", step });
    return undefined;
  }

  #countOf(name: string): number {
    return this.#counts.get(name) ?? 0;
  }
}
