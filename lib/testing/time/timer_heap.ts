/** `TimerHeap`: the pending timers of a `ManualClock`, the clock of tests, sorted by due time. */

import type { Timer } from "../../base/platform/clock.ts";

/** The place of a timer that is not in a heap. */
const NOWHERE = -1;

/** A timer that knows its place in the heap, so that it can be cancelled without a search. */
export class HeapTimer implements Timer {
  readonly dueMs: number;
  readonly callback: () => void;
  readonly #heap: TimerHeap;
  /** Counts the created timers. Of timers with the same time, the one created first fires first. */
  readonly order: number;
  /** The index in the heap; set by the heap. */
  place: number = NOWHERE;

  constructor(heap: TimerHeap, dueMs: number, order: number, callback: () => void) {
    this.#heap = heap;
    this.dueMs = dueMs;
    this.order = order;
    this.callback = callback;
  }

  cancel(): void {
    this.#heap.remove(this);
  }
}

/**
 * A binary heap of timers, ordered by due time and then by creation.
 *
 * A cluster of a thousand nodes has thousands of timers, and most of them are cancelled before they
 * fire. Adding and cancelling take logarithmic time here. In a sorted list they would take linear
 * time.
 */
export class TimerHeap {
  readonly #timers: HeapTimer[] = [];
  #created = 0;

  /** The number of timers. */
  get size(): number {
    return this.#timers.length;
  }

  /** The timer that fires next. */
  get first(): HeapTimer | undefined {
    return this.#timers[0];
  }

  /** Creates a timer and adds it. */
  add(dueMs: number, callback: () => void): HeapTimer {
    const timer = new HeapTimer(this, dueMs, this.#created, callback);
    this.#created++;
    this.#rise(timer, this.#timers.length);
    return timer;
  }

  /** Removes a timer. Does nothing if it is not in the heap. */
  remove(timer: HeapTimer): void {
    const { place } = timer;
    if (place === NOWHERE) return;
    timer.place = NOWHERE;
    const last = this.#timers.pop() as HeapTimer; // the heap is not empty, as `timer` is in it
    if (last === timer) return;
    const parent = this.#timers[(place - 1) >> 1];
    if (place > 0 && parent !== undefined && isBefore(last, parent)) this.#rise(last, place);
    else this.#sink(last, place);
  }

  /** Puts a timer at a free place, or higher if it is due earlier than its parents. */
  #rise(timer: HeapTimer, from: number): void {
    const timers = this.#timers;
    let place = from;
    while (place > 0) {
      const above = (place - 1) >> 1;
      const parent = timers[above] as HeapTimer; // parents of a place in the heap always exist
      if (!isBefore(timer, parent)) break;
      timers[place] = parent;
      parent.place = place;
      place = above;
    }
    timers[place] = timer;
    timer.place = place;
  }

  /** Puts a timer at a free place, or lower if it is due later than its children. */
  #sink(timer: HeapTimer, from: number): void {
    const timers = this.#timers;
    let place = from;
    for (;;) {
      const left = 2 * place + 1;
      let child = timers[left];
      if (child === undefined) break;
      const right = timers[left + 1];
      if (right !== undefined && isBefore(right, child)) child = right;
      if (!isBefore(child, timer)) break;
      const below = child.place;
      timers[place] = child;
      child.place = place;
      place = below;
    }
    timers[place] = timer;
    timer.place = place;
  }
}

function isBefore(a: HeapTimer, b: HeapTimer): boolean {
  return a.dueMs === b.dueMs ? a.order < b.order : a.dueMs < b.dueMs;
}
