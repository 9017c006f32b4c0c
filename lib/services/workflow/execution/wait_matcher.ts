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
 * replay after a crash makes the same choice, and nothing else has to be stored.
 *
 * @module
 */

import { type Entry, type History, nameOf } from "../journal/history.ts";
import { keyOf } from "../journal/step_keys.ts";
import type { WaitPlace } from "../journal/wait_places.ts";

/** What a branch of the workflow has awaited. */
interface Branch {
  /** The id of its last entry with a key, and that key. */
  readonly follows?: string;
  readonly item?: string;
  /** The journal index of the newest result that it has received since it came to this item. */
  readonly resultIndex: number;
  /** A wait since `follows` that may have been another item's; see `doubtAbout`. */
  readonly doubtful?: WaitPlace;
}

/** Follows the branches of one call of a workflow's function, and finds their sleeps and waits. */
export class WaitMatcher {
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
  /** The branch that runs now. */
  #branch: Branch = { resultIndex: 0 };

  constructor(history: History, hasAsked: (id: string) => boolean) {
    this.#history = history;
    this.#hasAsked = hasAsked;
    const places = [...history.places.beforeRetry.values()];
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

  /** Whether a sleep with a key is from before the retry, and its item has had a result since. */
  isOutdated({ kind, step, begunIndex }: Entry): boolean {
    const { item, resultIndex } = this.#branch;
    if (kind !== "sleep" || item === undefined || item !== keyOf(step)) return false;
    return begunIndex < Math.min(resultIndex, this.#history.retryIndex);
  }

  onAsked(id: string): void {
    const { item, resultIndex } = this.#branch;
    this.#branches.set(id, this.#branch);
    if (this.#left.size === 0) return;
    if ((keyOf(id) ?? item) !== item) this.#passed.set(item, resultIndex);
    const place = this.#history.places.beforeRetry.get(id);
    if (place === undefined) return;
    const groups = groupsOf(place.kind, nameOf(id), place.item);
    for (const group of groups) this.#left.get(group)?.delete(place);
    const wasOtherPath = place.followsFailure || !this.#hasReached(place);
    const isDoubtful = place.item === item ? wasOtherPath : this.#named.has(place);
    if (place.kind === "wait" && isDoubtful) {
      this.#branches.set(id, { ...this.#branch, doubtful: place });
    }
  }

  onSettled({ step, end }: Entry): void {
    const branch = this.#branches.get(step) as Branch; // the workflow has asked for the entry
    this.#branches.delete(step);
    const item = keyOf(step);
    const isSameItem = item === undefined || item === branch.item;
    const resultIndex = Math.max(end?.index ?? 0, isSameItem ? branch.resultIndex : 0);
    this.#branch = item === undefined
      ? { ...branch, resultIndex }
      : { follows: step, item, resultIndex };
  }

  /**
   * Returns the wait that may be another item's, if a new entry would go on with its event.
   *
   * Say that each item waits for `"approve"` before its first step, and again before its second.
   * Bob's first step has failed, so the wait that follows it is Cy's first one. That shows only
   * when the workflow asks for more of Bob, or for one more such wait, where it had gone on to Cy.
   */
  doubtAbout(id: string): string | undefined {
    const { item, doubtful } = this.#branch;
    if (doubtful === undefined) return undefined;
    const { step, precedes } = doubtful;
    if (precedes && (keyOf(precedes) === item || this.#hasAsked(precedes))) return undefined;
    const key = keyOf(id);
    if (key === undefined) return nameOf(id) === nameOf(step) ? step : undefined;
    const hasTurnedOff = precedes && !doubtful.isConcurrent
      ? key !== keyOf(precedes)
      : key === item;
    return hasTurnedOff ? step : undefined;
  }

  #hasReached({ follows }: WaitPlace): boolean {
    return follows === undefined || this.#hasAsked(follows);
  }
}

/** Names the group of an item's entries of one name, and that of all entries of this name. */
function groupsOf(kind: Entry["kind"], name: string, item: string | undefined): string[] {
  return [JSON.stringify([kind, name, item]), JSON.stringify([kind, name])];
}
