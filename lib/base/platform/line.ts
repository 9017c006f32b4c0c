/**
 * A first-in, first-out queue from whose middle a value can also be removed in constant time, such
 * as a waiting call that is cancelled.
 *
 * @module
 */

/** The list node of a value in a {@link Line}. Only the `Line` reads and changes it. */
export interface Place<T> {
  readonly value: T;
  /** The list that contains the value; `undefined` once the value was removed. */
  line: Line<T> | undefined;
  previous: Place<T> | undefined;
  next: Place<T> | undefined;
}

/**
 * A doubly linked list.
 *
 * A `Set` could do the same, but it hashes each new object, and rebuilds its table all the time
 * when values come and go.
 */
export class Line<T> {
  #first: Place<T> | undefined = undefined;
  #last: Place<T> | undefined = undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Adds a value at the end. */
  add(value: T): Place<T> {
    const place: Place<T> = { value, line: this, previous: this.#last, next: undefined };
    if (this.#last === undefined) this.#first = place;
    else this.#last.next = place;
    this.#last = place;
    this.#size++;
    return place;
  }

  /** Removes and returns the first value; `undefined` if there is none. */
  shift(): T | undefined {
    const first = this.#first;
    this.delete(first);
    return first?.value;
  }

  /** Removes a value, if it is still in this list. */
  delete(place: Place<T> | undefined): void {
    if (place?.line !== this) return;
    const { previous, next } = place;
    if (previous === undefined) this.#first = next;
    else previous.next = next;
    if (next === undefined) this.#last = previous;
    else next.previous = previous;
    place.line = undefined;
    place.previous = undefined;
    place.next = undefined;
    this.#size--;
  }
}
