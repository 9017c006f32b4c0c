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

import type { Entry } from "./history.ts";
import type { StepRecord } from "./journal_records.ts";
import { countIn } from "./rounds.ts";
import { keyOf } from "./step_keys.ts";

/** The place of a sleep or a wait without a `key`. */
export interface WaitPlace extends Readonly<Pick<Entry, "step" | "kind" | "begunIndex">> {
  /**
   * The last entry with a key that its branch of the workflow had awaited. If its record names none
   * and may have been stored before 0.7.0, it is the one that had ended last, even in another
   * branch.
   */
  readonly follows: string | undefined;
  /** The key of `follows`. */
  readonly item: string | undefined;
  /** Whether an entry of the item had failed, so that the workflow may have left the item. */
  readonly followsFailure: boolean;
  /**
   * The entry of its `ledTo` record. Without one, it is the first entry with a key that began after
   * it, unless a retry came in between.
   */
  precedes?: string;
  /** Whether another entry was open at its beginning or its end. */
  isConcurrent?: true;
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
  /** The entries whose `follows` is from their record. That of the others is only a guess. */
  readonly withRecordedFollows: WeakSet<Entry> = new WeakSet();
  /** A forgotten entry keeps its place, so that the later ones do not move up. */
  readonly #places = new Map<string, WaitPlace>();
  readonly #open = new Set<string>();
  /** The places that have no `precedes` yet. */
  #latest: WaitPlace[] = [];
  /** The items in which an entry has failed since the last retry. */
  readonly #failedItems = new Set<string | undefined>();
  /** The entry with a key that has ended last, unless a retry has dropped it. */
  #lastEnded: string | undefined = undefined;

  /** Notes a record that the history has just applied to its entry. */
  onRecord(entry: Entry, record: StepRecord, index: number): void {
    const { step, end } = entry;
    const key = keyOf(step);
    if ("follows" in record && record.follows === entry.follows) {
      this.withRecordedFollows.add(entry);
    }
    if (key !== undefined && end?.index === index) this.#lastEnded = step;
    if (record.kind === "forgotten" && step === this.#lastEnded) this.#lastEnded = undefined;
    if (key !== undefined && entry.begunIndex === index) {
      for (const place of this.#latest.splice(0)) place.precedes ??= step;
    }
    const isWaiting = record.kind === "sleep" || record.kind === "wait";
    if (key === undefined && isWaiting && !this.#open.has(step)) this.#add(entry, record.follows);
    this.#open.delete(step);
    const place = this.#places.get(step);
    if (record.kind === "retaken" && place && record.follows !== place.follows) {
      // After a `Promise.all`, another item may have ended last this time.
      const { follows } = record;
      this.#places.set(step, { ...place, follows, item: keyOf(follows ?? "") });
    }
    // A step without a key belongs to the item before it, as a wait does.
    const owner = key === undefined ? place?.follows ?? this.#lastEnded : step;
    if (record.kind === "failed") this.#failedItems.add(keyOf(owner ?? ""));
    if (record.kind === "ledTo" && place) place.precedes = record.next;
    if (["forgotten", "setAside", "ledTo"].includes(record.kind)) return;
    const isNew = place !== undefined && place !== this.beforeRetry.get(step);
    if (isNew && this.#open.size > 0) place.isConcurrent = true;
    if (end === undefined) this.#open.add(step);
  }

  /** Whether a sleep or a wait has begun since the last retry, and does not name `next` yet. */
  lacksNext(step: string, next: string): boolean {
    const place = this.#places.get(step);
    return place !== this.beforeRetry.get(step) && place?.precedes !== next;
  }

  onRetry(): void {
    this.#latest = [];
    this.#failedItems.clear();
    if (this.matchesByItem) this.beforeRetry = new Map(this.#places);
  }

  /**
   * Whether a sleep or a wait began among items after a journal index. A retry that goes back to
   * that index could give it to another item.
   */
  hasAnyAfter(index: number): boolean {
    return this.#places.values().some((one) => one.begunIndex > index && isAmongItems(one));
  }

  #add({ step, kind, begunIndex }: Entry, recorded: string | undefined): void {
    const follows = this.matchesByItem ? recorded : recorded ?? this.#lastEnded;
    const item = keyOf(follows ?? "");
    const followsFailure = this.#failedItems.has(item);
    const place = { step, kind, begunIndex, follows, item, followsFailure };
    this.#places.set(step, place);
    this.#latest.push(place);
  }
}

/**
 * Items may begin with a wait. If the first items end before their first key, as by a timeout or a
 * refusal, the wait of the next one follows no key yet. It leads to a key, and it follows a failure
 * or repeats a name. A run that merely collects several events looks the same. It counts as a batch
 * too, since waiting again is safer than acting on another item's event.
 */
function isAmongItems({ step, kind, follows, followsFailure, precedes }: WaitPlace): boolean {
  if (follows !== undefined) return true;
  return kind === "wait" && precedes !== undefined && (followsFailure || countIn(step) > 1);
}
