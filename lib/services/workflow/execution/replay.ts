/**
 * Matches the steps, sleeps, waits and child runs that a workflow's code asks for (its "entries")
 * with those in the run's journal. A replay calls the workflow's function again from the top, and
 * each matched entry gets its recorded result instead of running again. Each `Execution` has one
 * `Replay`.
 *
 * Entries are matched by id, and not by position. The third call of `run.step("add", …)` gets the
 * id `"add#3"`, whatever else the workflow has asked for in between. An entry with the option `key`
 * has that key in place of the count. After the retry of a batch, `WaitMatcher` finds the sleeps
 * and waits that have none.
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
import {
  decideUnasked,
  isPastRecords,
  type ReplayMoment,
  type ReplayProgress,
} from "./replay_rules.ts";
import { type Deferral, WaitMatcher } from "./wait_matcher.ts";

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
  readonly waits: WaitMatcher;
  readonly #run: ReplayableRun;
  /** The highest count that the workflow has asked for under each name. */
  readonly #counts = new Map<string, number>();
  /** The ids that the workflow has asked for, of the entries that do not go by their count. */
  readonly #uncounted = new Set<string>();
  #isOver = false;

  /** @param whenFitting Makes a change of the journal once the code is known to fit it. */
  constructor(run: ReplayableRun, whenFitting: Deferral) {
    this.#run = run;
    this.waits = new WaitMatcher(run, (id) => this.hasAsked(id), whenFitting);
  }

  /**
   * The id of the next entry of a name, such as `"add#3"`. A replay finds the entry by this id.
   *
   * @throws {TypeError} The workflow has used the key under this name before.
   */
  nextId(kind: Entry["kind"], name: string, key?: string): string {
    // Each `continueWith` restarts the function in a new round. From the second round on, ids
    // include its number, so that none occurs twice.
    const { round } = this.#run.journal.history;
    if (key === undefined) return this.waits.find(kind, name) ?? this.#countedId(name, round);
    const id = idInRound(keyedId(name, key), round);
    if (this.#uncounted.has(id)) throw keyIsUsed(name, key);
    return id;
  }

  /** Notes that the workflow has asked for an entry. `id` is what `nextId` returned for `name`. */
  count(name: string, id: string): void {
    if (this.#isCounted(id)) this.#counts.set(name, countIn(id));
    else this.#uncounted.add(id);
    this.waits.onAsked(id);
  }

  /** The recorded entries that the workflow has not asked for. */
  unasked(): Entry[] {
    return [...this.#run.journal.history.entries.values()].filter(({ step }) =>
      !this.hasAsked(step)
    );
  }

  hasAsked(id: string): boolean {
    if (!this.#isCounted(id)) return this.#uncounted.has(id);
    return countIn(id) <= this.#countOf(nameOf(id));
  }

  /**
   * Returns an error if the workflow asks for a recorded entry as another kind, such as a sleep for
   * a step, or asks for it too early after a repair.
   *
   * A repair is a retry of one failed item of a batch (a step or child with a `key`) that keeps the
   * results of the later items. Say that a loop charges each customer and then sends a mail without
   * a key. `"charge#=ann"` has failed, so `"mail#1"` is Bob's, and `follows` `"charge#=bob"`. After
   * the repair the workflow asks for Ann's mail first, which must not get Bob's result.
   *
   * While the repaired item is pending, its own branch waits, so a request comes from a concurrent
   * branch of the workflow. If `follows` is not from the entry's record, as in journals stored
   * before 0.7.0, it may be of another branch, and the request may rightly come first. It is then
   * refused only if its branch has just received the result of an item, or works on an item that
   * was repaired before.
   */
  checkRecorded(entry: Entry, kind: Entry["kind"], point: AskingPoint): Error | undefined {
    const { env: { label }, journal: { history } } = this.#run;
    if (entry.kind !== kind) return changedKind(label, entry, kind);
    if (entry.follows === undefined || this.hasAsked(entry.follows)) return undefined;
    if (!this.#isCounted(entry.step)) return undefined;
    const repairs = history.repairs.filter(({ step }) => this.hasAsked(step));
    const isRepaired = (id = "") => repairs.some(({ step }) => keyOf(step) === keyOf(id));
    // A repaired item need not come to `follows` again, which may be in its `catch`.
    if (isRepaired(entry.follows)) return undefined;
    const isGuessed = !history.places.withRecordedFollows.has(entry);
    const isOtherBranch = repairs.some(({ step }) => point.pending.has(step));
    const isAfterItem = keyOf(point.lastSettled?.step ?? "") !== undefined ||
      (history.places.matchesByItem && isRepaired(this.waits.follows));
    if (repairs.length === 0 || (isGuessed && isOtherBranch && !isAfterItem)) return undefined;
    return takesLaterStep(label, entry);
  }

  /** Ends the replay once the workflow has gone beyond what the journal has recorded. */
  onProgress(progress: ReplayProgress): Error | undefined {
    if (this.#isOver || !isPastRecords(this.#run.journal.history, progress)) return undefined;
    this.#isOver = true;
    return this.#handleUnasked("past-records");
  }

  /** Decides about the left-out entries of a workflow that returns before its replay is over. */
  onReturn(): Error | undefined {
    return this.#isOver ? undefined : this.#handleUnasked("return");
  }

  /**
   * Records the decision about each entry that the workflow has not asked for. If any decision is
   * `"refuse"`, it records nothing, and returns the error for the run. A `skipped` entry keeps its
   * result but is no longer expected, and a `forgotten` one runs anew if it is asked for.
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

  /** The id with the next count of a name. It leaves out those that `WaitMatcher` gives out. */
  #countedId(name: string, round: number): string {
    for (let count = this.#countOf(name) + 1;; count++) {
      const id = idInRound(`${name}#${count}`, round);
      if (this.#isCounted(id)) return id;
    }
  }

  #isCounted(id: string): boolean {
    return keyOf(id) === undefined && !this.#run.journal.history.places.beforeRetry.has(id);
  }

  #countOf(name: string): number {
    return this.#counts.get(name) ?? 0;
  }
}
