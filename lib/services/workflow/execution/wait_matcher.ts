/**
 * Keeps a retried batch from giving an item the sleep or the wait of another, if those have no
 * `key`. Each `Replay` has one `WaitMatcher`.
 *
 * The workflow gets one result at a time, so each request comes from the branch that has received
 * the last result. The request _follows_ the last entry with a key that this branch has awaited,
 * and belongs to the item of that key. The record of a sleep or a wait stores this.
 *
 * After a retry, a request is matched with the entries of its name from before that retry
 * (`journal/wait_places.ts`). It gets the first of these that exists:
 *
 * 1. The oldest entry of its own item.
 * 2. An entry between items. The wait after a `Promise.all` is one: it follows whichever item has
 *    ended last. This rule cannot tell such a wait from one that a concurrent item has yet to ask
 *    for, so concurrent items need their own names of events, as they do anyway.
 * 3. A new entry, under the next count that is free.
 *
 * A sleep is never matched with one that began before the results of its item, since it measures
 * the time from there.
 *
 * The choice depends only on those old places and on the order of the workflow's requests. So a
 * replay after a crash makes the same choice.
 *
 * A choice may turn out to be doubtful. Say that a second loop waits for each charged customer's
 * approval and then closes the account. After the retry of Bob's charge, his request gets the wait
 * between Ann and Cy. That shows only when the workflow asks for `"close#=bob"` where it had gone
 * on to Cy. The journal cannot tell whether that wait was Ann's last or Cy's first, so nobody may
 * keep it: before Bob's step begins, the wait is forgotten and the function is replayed.
 *
 * @module
 */

import { takesNextWait } from "../errors.ts";
import { type Entry, hasEffects, type History, nameOf } from "../journal/history.ts";
import { isSetAside } from "../journal/retry_rules.ts";
import { keyOf } from "../journal/step_keys.ts";
import type { WaitPlace } from "../journal/wait_places.ts";
import type { ReplayableRun } from "../owning_run.ts";
import { WARNINGS } from "../warnings.ts";

/** Makes a change of the journal, now or later. */
export type Deferral = (change: () => void) => void;

/** What a branch of the workflow has awaited. */
interface Branch {
  /** The id of its last entry with a key, and that key. */
  readonly follows?: string;
  readonly item?: string;
  /** The journal index of the newest result that it has received since it came to this item. */
  readonly resultIndex: number;
  /** The outdated places that it and its siblings have been given since `follows`. */
  readonly outdated: Set<WaitPlace>;
  /** The sleeps and waits without a key that they have passed, and that have led to no key yet. */
  readonly passed: string[];
}

/** Follows the branches of one call of a workflow's function, and finds their sleeps and waits. */
export class WaitMatcher {
  readonly #run: ReplayableRun;
  readonly #history: History;
  readonly #hasAsked: (id: string) => boolean;
  /** Code that pauses the run may take another path, which must not be recorded. */
  readonly #whenFitting: Deferral;
  /** The places that the workflow has not asked for, by each of their {@link groupsOf}. */
  readonly #left = new Map<string, Set<WaitPlace>>();
  /**
   * The concurrent waits that are the only ones of their name. Such a name is meant for one item,
   * as `"approve:ann"` is, and any branch may come to that item.
   */
  readonly #named = new Set<WaitPlace>();
  /** The branches that have asked for the pending entries, by id. */
  readonly #branches = new Map<string, Branch>();
  /** The items from which a branch has gone on to another, each with its `resultIndex` then. */
  readonly #passed = new Map<string | undefined, number>();
  /** The index of the newest result that the workflow has received, of any item and of each. */
  #newestIndex = 0;
  readonly #newestOf = new Map<string | undefined, number>();
  /**
   * The places that the workflow has asked for after a result that is newer than they are, so that
   * it may have come to them on another path. Each has the `#newestIndex` of that moment.
   */
  readonly #outdated = new Map<string, number>();
  /** The sleep without a key that was settled last, by name. */
  readonly #lastSleeps = new Map<string, Entry>();
  /** The ids of the entries that {@link forgetDoubtful} will drop. */
  readonly #doubtful = new Set<string>();
  /** The branch that runs now. */
  #branch: Branch = { resultIndex: 0, outdated: new Set(), passed: [] };

  constructor(run: ReplayableRun, hasAsked: (id: string) => boolean, whenFitting: Deferral) {
    this.#run = run;
    this.#history = run.journal.history;
    this.#hasAsked = hasAsked;
    this.#whenFitting = whenFitting;
    const places = [...this.#history.places.beforeRetry.values()];
    for (const place of places) {
      for (const group of groupsOf(place.kind, nameOf(place.step), place.item)) {
        this.#left.set(group, (this.#left.get(group) ?? new Set()).add(place));
      }
    }
    for (const [only, other] of Map.groupBy(places, ({ step }) => nameOf(step)).values()) {
      if (only?.kind === "wait" && only.isConcurrent && !other) this.#named.add(only);
    }
  }

  /** The id of the entry with a key that a request follows now. */
  get follows(): string | undefined {
    return this.#branch.follows;
  }

  /** Returns the id of the entry from before the retry that a request gets, if any. */
  find(kind: Entry["kind"], name: string): string | undefined {
    const { item, resultIndex } = this.#branch;
    const isRetried = resultIndex > this.#history.retryIndex;
    if (this.#left.size === 0 || (kind === "sleep" && isRetried)) return undefined;
    const [own, all] = groupsOf(kind, name, item).map((group) =>
      this.#left.get(group)?.values().filter((one) =>
        kind === "wait" || one.begunIndex > resultIndex
      )
    );
    // The workflow has passed such a place by, since it has come to what had followed it.
    const isBehind = (place: WaitPlace) => !place.isConcurrent && this.#hasLeft(place);
    const first = own?.find((place) => !isRetried || !isBehind(place));
    if (first !== undefined) return first.step;
    for (const place of all?.filter((one) => !isBehind(one)) ?? []) {
      // A branch without a new result takes its old path, so what it asks for is recorded.
      if (!isRetried || this.#named.has(place)) return place.step;
      // The workflow has not come to the item of this entry yet, nor to those of the later ones.
      if (!this.#hasReached(place)) break;
      // An item with a new result may have left this entry behind, as in its `catch`.
      if ((this.#passed.get(place.item) ?? 0) < place.begunIndex) return place.step;
    }
    return undefined;
  }

  /** Drops a sleep with a `key` whose item has run again since, so that it begins anew. */
  forgetIfOutdated(step: string): void {
    const { item, resultIndex } = this.#branch;
    const entry = this.#history.entries.get(step);
    if (entry?.kind !== "sleep" || item === undefined || item !== keyOf(step)) return;
    if (entry.begunIndex >= Math.min(resultIndex, this.#history.retryIndex)) return;
    this.#run.journal.add({ kind: "forgotten", step });
  }

  onAsked(id: string): void {
    const { item, resultIndex } = this.#branch;
    this.#branches.set(id, this.#branch);
    if (this.#history.retryIndex === 0) return;
    if ((keyOf(id) ?? item) !== item) this.#passed.set(item, resultIndex);
    if (keyOf(id) !== undefined) this.#recordNext(id);
    const place = this.#history.places.beforeRetry.get(id);
    if (place === undefined) return;
    const groups = groupsOf(place.kind, nameOf(id), place.item);
    for (const group of groups) this.#left.get(group)?.delete(place);
    const entry = this.#history.entries.get(id);
    const index = entry?.kind === "wait" ? entry.end?.index : entry?.begunIndex;
    if (index === undefined || index >= this.#newestIndex) return;
    this.#outdated.set(id, this.#newestIndex);
    this.#branch.outdated.add(place);
  }

  onSettled(entry: Entry): void {
    const { step, kind, end } = entry;
    const branch = this.#branches.get(step) as Branch; // the workflow has asked for the entry
    this.#branches.delete(step);
    if (isSetAside(entry)) {
      const { follows } = branch;
      this.#whenFitting(() => this.#run.journal.add({ kind: "retaken", step, follows }));
    }
    const item = keyOf(step);
    const isSameItem = item === undefined || item === branch.item;
    const index = end?.index ?? 0;
    const resultIndex = Math.max(index, isSameItem ? branch.resultIndex : 0);
    this.#branch = item === undefined
      ? { ...branch, resultIndex }
      : { follows: step, item, resultIndex, outdated: new Set(), passed: [] };
    const isCounted = item === undefined && !hasEffects(entry);
    if (isCounted && this.#history.places.matchesByItem) branch.passed.push(step);
    if (this.#left.size === 0) return;
    this.#newestIndex = Math.max(this.#newestIndex, index);
    this.#newestOf.set(item, Math.max(this.#newestOf.get(item) ?? 0, index));
    if (item !== undefined) return;
    if (kind === "sleep") this.#lastSleeps.set(nameOf(step), entry);
    if (!hasEffects(entry)) return;
    // Steps without a key after the last item, as in a loop over messages, are past the batch.
    for (const place of branch.outdated) if (!place.precedes) branch.outdated.delete(place);
  }

  /**
   * Returns an error if a new wait makes a row of waits for one name longer than it was, as in a
   * loop that only collects approvals. If all of them waited anew, the senders could not know whose
   * event is next. Logs a warning if the new wait leaves an old one unused.
   */
  checkNew(step: string, kind: Entry["kind"]): Error | undefined {
    if (kind !== "wait" || keyOf(step) !== undefined) return undefined;
    const { entity, label } = this.#run.env;
    const { item, outdated } = this.#branch;
    const name = nameOf(step);
    const row = outdated.values().find((one) => one.kind === kind && nameOf(one.step) === name);
    const isAdded = !this.#history.places.beforeRetry.has(step);
    if (row && isAdded && !this.#hasLeft(row)) return takesNextWait(label, step, row.step);
    const [old] = this.#left.get(groupsOf(kind, name, item)[1]) ?? [];
    // The workflow will come to the wait of a later item, unless a retry has dropped that item.
    if (old && (this.#hasReached(old) || !this.#history.entries.has(old.follows ?? ""))) {
      entity.warn(WARNINGS.waitsAnew, { step, unused: old.step });
    }
    return undefined;
  }

  /**
   * Returns whether an unfinished entry must not begin, because its item may have come to it
   * through the sleep or the wait of another. The caller then has to call {@link forgetDoubtful}.
   */
  raisesDoubt(id: string): boolean {
    const key = keyOf(id);
    if (key === undefined || this.#outdated.size === 0 || this.#history.cancel) return false;
    const { item, outdated } = this.#branch;
    const places = outdated.values().filter((place) => !this.#hasLedTo(place, id));
    // An item that returns in a second loop has not had the sleeps that lie between its two visits.
    // The last one of each name is enough, so a loop with a pacing sleep is not paced all over.
    const resultIndex = key === item ? 0 : this.#newestOf.get(key) ?? 0;
    // In lanes, the last one may be another lane's, so those of this branch count too.
    const candidates = [...this.#lastSleeps.values(), ...outdated];
    const sleeps = candidates.filter(({ kind, step, begunIndex }) =>
      kind === "sleep" && begunIndex < resultIndex && resultIndex <= (this.#outdated.get(step) ?? 0)
    );
    const doubtful = [...places, ...sleeps];
    for (const { step } of doubtful) this.#doubtful.add(step);
    return doubtful.length > 0;
  }

  /** Drops the doubtful entries. If it returns `true`, the function has to be replayed. */
  forgetDoubtful(): boolean {
    if (this.#doubtful.size === 0) return false;
    const { journal, env: { entity } } = this.#run;
    for (const step of this.#doubtful) {
      const isWait = this.#history.entries.get(step)?.kind === "wait";
      if (isWait) entity.warn(WARNINGS.waitsAnew, { step });
      journal.add({ kind: "forgotten", step });
    }
    journal.add({ kind: "matchAgain" });
    return true;
  }

  /** Records the entry with a key to which the new sleeps and waits of this branch have led. */
  #recordNext(next: string): void {
    for (const step of this.#branch.passed.splice(0)) {
      this.#whenFitting(() => {
        if (!this.#history.places.lacksNext(step, next)) return;
        this.#run.journal.add({ kind: "ledTo", step, next });
      });
    }
  }

  /** Whether the workflow had gone from a place to the item of this entry before the retry too. */
  #hasLedTo(place: WaitPlace, id: string): boolean {
    const key = keyOf(id);
    if (this.#hasLeft(place) || key === keyOf(place.precedes ?? "")) return true;
    if (key === place.item && !place.followsFailure) return true;
    // Beside other work, `precedes` need not be what its branch has asked for next, and the last
    // place of a lane has none. Any entry that has begun may then follow.
    const { entries, generations, keptIds } = this.#history;
    const hasBegun = entries.has(id) || generations.has(id) || keptIds.has(id);
    return hasBegun && (place.isConcurrent ?? place.precedes === undefined);
  }

  /** Whether the workflow has gone on from a place as it had before the retry. */
  #hasLeft({ precedes }: WaitPlace): boolean {
    return precedes !== undefined && this.#hasAsked(precedes);
  }

  #hasReached({ follows }: WaitPlace): boolean {
    return follows === undefined || this.#hasAsked(follows);
  }
}

/** Names the group of an item's entries of one name, and that of all entries of this name. */
function groupsOf(kind: Entry["kind"], name: string, item: string | undefined): [string, string] {
  return [JSON.stringify([kind, name, item]), JSON.stringify([kind, name])];
}
