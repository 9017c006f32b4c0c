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
 * A sleep is never matched with one that began before the result that it follows. It measures the
 * time since that result.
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
  /** The id of its last entry with a key. */
  readonly follows: string;
  /** A wait since then that was recorded after the item had failed; see `doubtAbout`. */
  readonly afterFailure?: WaitPlace;
}

/** Follows the branches of one call of a workflow's function, and finds their sleeps and waits. */
export class WaitMatcher {
  readonly #history: History;
  readonly #hasAsked: (id: string) => boolean;
  /** The places that the workflow has not asked for, by each of their {@link groupsOf}. */
  readonly #left = new Map<string, Set<WaitPlace>>();
  /** The branches that have asked for the pending entries without a key, by id. */
  readonly #branches = new Map<string, Branch>();
  /** The keys of the items from which a branch has gone on to another item. */
  readonly #passed = new Set<string | undefined>();
  /** The branch that runs now; `undefined` if it has awaited no entry with a key. */
  #branch: Branch | undefined = undefined;
  /** The journal index of the last result that the workflow has received. */
  #settledIndex = 0;

  constructor(history: History, hasAsked: (id: string) => boolean) {
    this.#history = history;
    this.#hasAsked = hasAsked;
    for (const place of history.places.beforeRetry.values()) {
      for (const group of groupsOf(place.kind, nameOf(place.step), place.follows)) {
        this.#left.set(group, (this.#left.get(group) ?? new Set()).add(place));
      }
    }
  }

  /** The id of the entry with a key that a request follows now. */
  get follows(): string | undefined {
    return this.#branch?.follows;
  }

  /** Returns the id of the entry from before the retry that a request gets, if any. */
  find(kind: Entry["kind"], name: string): string | undefined {
    const { retryIndex } = this.#history;
    const minIndex = kind === "sleep" ? this.#settledIndex : 0;
    if (this.#left.size === 0 || minIndex > retryIndex) return undefined;
    const [own, all] = groupsOf(kind, name, this.follows).map((group) =>
      this.#left.get(group)?.values().filter(({ begunIndex }) => begunIndex > minIndex)
    );
    const first = own?.next().value;
    if (first !== undefined) return first.step;
    for (const { step, follows, isStored, begunIndex } of all ?? []) {
      if (follows === undefined || (this.#branch === undefined && !isStored)) return step;
      // The workflow has not come to the item of this entry yet, nor to those of the later ones.
      if (!this.#hasAsked(follows)) break;
      // An item that has not run again takes its old path: it asks for all its entries, and for no
      // others. One that has run again may have left this entry behind, as in its `catch`.
      const isOldPath = this.#endOf(follows) < begunIndex || this.#endOf(this.follows) < retryIndex;
      if (isOldPath || !this.#passed.has(keyOf(follows))) return step;
    }
    return undefined;
  }

  onAsked(id: string): void {
    const place = this.#history.places.beforeRetry.get(id);
    if (place !== undefined) {
      const groups = groupsOf(place.kind, nameOf(id), place.follows);
      for (const group of groups) this.#left.get(group)?.delete(place);
    }
    if (this.#branch === undefined) return;
    const key = keyOf(id);
    const item = keyOf(this.#branch.follows);
    const afterFailure = place?.kind === "wait" && place.followsFailure && { afterFailure: place };
    if (key === undefined) this.#branches.set(id, { ...this.#branch, ...afterFailure });
    else if (key !== item && this.#left.size > 0) this.#passed.add(item);
  }

  onSettled({ step, end }: Entry): void {
    this.#settledIndex = end?.index ?? 0;
    this.#branch = keyOf(step) === undefined ? this.#branches.get(step) : { follows: step };
    this.#branches.delete(step);
  }

  /**
   * Returns the wait that may be another item's, if a new entry would go on with its event.
   *
   * Say that each item waits for `"approve"` before its first step, and again before its second.
   * Bob's first step has failed, so the wait that follows it is Cy's first one. That shows only
   * when the workflow asks for more of Bob, or for one more such wait, where it had gone on to Cy.
   */
  doubtAbout(id: string): string | undefined {
    const place = this.#branch?.afterFailure;
    if (place === undefined) return undefined;
    const { step, follows = "", precedes } = place;
    const item = keyOf(follows);
    if (precedes && (keyOf(precedes) === item || this.#hasAsked(precedes))) return undefined;
    return keyOf(id) === item || nameOf(id) === nameOf(step) ? step : undefined;
  }

  #endOf(id: string | undefined): number {
    return this.#history.entries.get(id ?? "")?.end?.index ?? Infinity;
  }
}

/** Names the group of an item's entries of one name, and that of all entries of this name. */
function groupsOf(kind: Entry["kind"], name: string, follows: string | undefined): string[] {
  const key = keyOf(follows ?? "");
  return [JSON.stringify([kind, name, key]), JSON.stringify([kind, name])];
}
