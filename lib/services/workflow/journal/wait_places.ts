/**
 * Remembers where each sleep and wait without a `key` stood among the items of a batch. An item is
 * the steps, children, sleeps and waits that have one key.
 *
 * The count in an id such as `"approve#2"` identifies a wait only as long as the workflow takes the
 * same path. A retry changes that path: the retried item comes to a wait that it had left out, or
 * no longer comes to the one in its `catch`. So after a retry of a batch, these entries are matched
 * by their place; see `execution/wait_matcher.ts`.
 *
 * @module
 */

import type { Entry, History } from "./history.ts";
import type { StepRecord } from "./journal_records.ts";
import { keyOf } from "./step_keys.ts";

/** The place of a sleep or a wait without a `key`. */
export interface WaitPlace extends Readonly<Pick<Entry, "step" | "kind" | "begunIndex">> {
  /** The last entry with a key that its branch of the workflow had awaited. It names its item. */
  readonly follows: string | undefined;
  /**
   * Whether `follows` is stored. If not, it is the entry with a key that had ended last, which may
   * be that of a concurrent branch. Releases before 0.7.0 never store it.
   */
  readonly isStored: boolean;
  /** Whether `follows` had failed, so that the workflow had left the item or was in its `catch`. */
  readonly followsFailure: boolean;
  /** The first entry with a key that began after it, unless a retry came in between. */
  precedes: string | undefined;
}

/** The places of one run's sleeps and waits. `History` passes its records on to this. */
export class WaitPlaces {
  /** Whether the journal has a `matchByItem` record. */
  matchesByItem = false;
  /**
   * With `matchesByItem`: the places at the last retry, by id and the oldest first. Later records
   * do not change them, so every replay matches in the same way.
   */
  beforeRetry: ReadonlyMap<string, WaitPlace> = new Map();
  readonly #places = new Map<string, WaitPlace>();
  /** The places that have no `precedes` yet. */
  #latest: WaitPlace[] = [];
  #lastEnded: string | undefined = undefined;

  /** Notes a record that the history has just applied to its entry. */
  onRecord(entry: Entry, record: StepRecord, { entries, length }: History): void {
    const { step, kind, begunIndex } = entry;
    if (keyOf(step) !== undefined) {
      if (entry.end?.index === length) this.#lastEnded = step;
      if (begunIndex !== length) return;
      for (const place of this.#latest.splice(0)) place.precedes = step;
    } else if (record.kind === "forgotten") this.#places.delete(step);
    else if ((record.kind === "sleep" || record.kind === "wait") && !this.#places.has(step)) {
      const follows = record.follows ?? this.#lastEnded;
      const isStored = record.follows !== undefined;
      const followsFailure = entries.get(follows ?? "")?.end?.kind === "failed";
      const place = {
        step,
        kind,
        begunIndex,
        follows,
        isStored,
        followsFailure,
        precedes: undefined,
      };
      this.#places.set(step, place);
      this.#latest.push(place);
    }
  }

  onRetry(): void {
    this.#latest = [];
    if (this.matchesByItem) this.beforeRetry = new Map(this.#places);
  }

  /**
   * Returns the id of the first sleep or wait that began among items after a journal index. A retry
   * that goes back to that index could give it to another item.
   */
  firstAfter(index: number): string | undefined {
    return this.#places.values().find((one) => one.follows !== undefined && one.begunIndex > index)
      ?.step;
  }
}
