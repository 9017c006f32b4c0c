/** A mutex for async code: it runs tasks one at a time, in the order in which they were given. */

/** Runs one task at a time; synchronously, without a promise, if no other task is running. */
export class Mutex {
  #last: Promise<unknown> | undefined = undefined;
  #waiting = 0;

  /** Tasks that have not ended, the running one included. */
  get waiting(): number {
    return this.#waiting;
  }

  /** Runs a task after all earlier ones have ended, whether they succeeded or failed. */
  run<R>(task: () => R | Promise<R>): R | Promise<R> {
    if (this.#last !== undefined) return this.#track(this.#last.then(task));
    const result = task();
    return result instanceof Promise ? this.#track(result) : result;
  }

  #track<R>(result: Promise<R>): Promise<R> {
    this.#waiting++;
    const ended = () => {
      this.#waiting--;
      if (this.#last === settled) this.#last = undefined;
    };
    const settled: Promise<unknown> = result.then(ended, ended);
    this.#last = settled;
    return result;
  }
}
