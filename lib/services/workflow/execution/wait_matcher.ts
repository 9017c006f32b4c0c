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
 * Two cases may be right or wrong, and the journal cannot tell which, so they log a warning: a new
 * wait that leaves an old one unused, and a retried item that goes on in a second loop after an old
 * sleep or wait.
 *
 * The choice depends only on those old places and on the order of the workflow's requests. So a
 * replay after a crash makes the same choice, and nothing else has to be stored.
 *
 * @module
 */

import { takesNextWait } from "../errors.ts";
import { type Entry, hasEffects, type History, nameOf } from "../journal/history.ts";
import { keyOf } from "../journal/step_keys.ts";
import type { WaitPlace } from "../journal/wait_places.ts";
import type { ReplayableRun } from "../owning_run.ts";
import { WARNINGS } from "../warnings.ts";

/** What a branch of the workflow has awaited. */
interface Branch {
  /** The id of its last entry with a key, and that key. */
  readonly follows?: string;
  readonly item?: string;
  /** The journal index of the newest result that it has received since it came to this item. */
  readonly resultIndex: number;
  /** A wait since `follows` that may have been another item's; see `#turnsOff`. */
  readonly doubtful?: WaitPlace;
}

/** Follows the branches of one call of a workflow's function, and finds their sleeps and waits. */
export class WaitMatcher {
  readonly #run: ReplayableRun;
  readonly #history: History;
  readonly #hasAsked: (id: string) => boolean;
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
  /** The last old sleep or wait without a key that was settled since the last new result. */
  #lastKept: string | undefined = undefined;
  /** The branch that runs now. */
  #branch: Branch = { resultIndex: 0 };

  constructor(run: ReplayableRun, hasAsked: (id: string) => boolean) {
    this.#run = run;
    this.#history = run.journal.history;
    this.#hasAsked = hasAsked;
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
    const first = own?.next().value;
    if (first !== undefined) return first.step;
    for (const place of all ?? []) {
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
    const place = this.#history.places.beforeRetry.get(id);
    if (place === undefined) return;
    const groups = groupsOf(place.kind, nameOf(id), place.item);
    for (const group of groups) this.#left.get(group)?.delete(place);
    // An item that has failed takes its old path again, unless it has had a new result.
    const mayBeMended = place.followsFailure && resultIndex > place.begunIndex;
    const isDoubtful = place.item === item ? mayBeMended : this.#named.has(place);
    if (place.kind === "wait" && isDoubtful) {
      this.#branches.set(id, { ...this.#branch, doubtful: place });
    }
  }

  onSettled({ step, kind, end }: Entry): void {
    const branch = this.#branches.get(step) as Branch; // the workflow has asked for the entry
    this.#branches.delete(step);
    const item = keyOf(step);
    const isSameItem = item === undefined || item === branch.item;
    const index = end?.index ?? 0;
    const resultIndex = Math.max(index, isSameItem ? branch.resultIndex : 0);
    this.#branch = item === undefined
      ? { ...branch, resultIndex }
      : { follows: step, item, resultIndex };
    if (index > this.#history.retryIndex) this.#lastKept = undefined;
    else if (item === undefined && !hasEffects({ kind })) this.#lastKept = step;
  }

  /** Returns an error if a new entry would go on with another item's event. May log a warning. */
  checkNew(step: string, kind: Entry["kind"]): Error | undefined {
    const { env: { entity, label }, journal: { history } } = this.#run;
    const { item, doubtful } = this.#branch;
    if (doubtful && this.#turnsOff(step, doubtful)) {
      return takesNextWait(label, step, doubtful.step);
    }
    const key = keyOf(step) ?? item;
    if (this.#lastKept && key !== item && (this.#passed.get(key) ?? 0) > history.retryIndex) {
      entity.warn(WARNINGS.keptWait, { step, kept: this.#lastKept });
    }
    if (kind !== "wait") return undefined;
    const [old] = this.#left.get(groupsOf(kind, nameOf(step), item)[1]) ?? [];
    // The workflow will come to the wait of a later item, unless a retry has dropped that item.
    if (old && (this.#hasReached(old) || !history.entries.has(old.follows ?? ""))) {
      entity.warn(WARNINGS.waitsAnew, { step, unused: old.step });
    }
    return undefined;
  }

  /**
   * Whether a new entry shows that the wait before it may have been another item's.
   *
   * Say that each item waits for `"approve"` before its first step, and again before its second.
   * Bob's first step has failed, so the wait that follows it is Cy's first one. That shows only
   * when the workflow asks for more of Bob, or for one more such wait, where it had gone on to Cy.
   * A return to an earlier item is a second loop, and shows nothing.
   */
  #turnsOff(id: string, { step, precedes, isConcurrent }: WaitPlace): boolean {
    const { item } = this.#branch;
    const key = keyOf(id);
    if (precedes === undefined) return key !== undefined && key === item;
    if (keyOf(precedes) === item || this.#hasAsked(precedes)) return false;
    if (key === undefined) return nameOf(id) === nameOf(step);
    return key === item || (!isConcurrent && key !== keyOf(precedes) && !this.#passed.has(key));
  }

  #hasReached({ follows }: WaitPlace): boolean {
    return follows === undefined || this.#hasAsked(follows);
  }
}

/** Names the group of an item's entries of one name, and that of all entries of this name. */
function groupsOf(kind: Entry["kind"], name: string, item: string | undefined): [string, string] {
  return [JSON.stringify([kind, name, item]), JSON.stringify([kind, name])];
}
