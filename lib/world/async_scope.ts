/**
 * A variable whose value belongs to a call and survives its awaits.
 *
 * This is the only file that uses `AsyncLocalStorage`.
 *
 * @module
 */

import { AsyncLocalStorage } from "node:async_hooks";

const outside = AsyncLocalStorage.snapshot();
const loading = new Set<Promise<unknown>>();

/**
 * Imports a module outside of the current call.
 *
 * Every dynamic import needs this because of a fault of Deno, seen with 2.9.6: after an import
 * within a call, events of unrelated sockets run in the scope of that call.
 *
 * @param load Calls `import()`.
 */
export function loadOutsideCalls<M>(load: () => Promise<M>): Promise<M> {
  const loaded = outside(load);
  const forget = () => void loading.delete(loaded);
  loading.add(loaded);
  loaded.then(forget, forget);
  return loaded;
}

/** Resolves when the imports under way have ended, if any is. Simulated time waits for that. */
export function pendingImports(): Promise<unknown> | undefined {
  return loading.size === 0 ? undefined : Promise.allSettled(loading);
}

/** Runs code without the value of any {@link AsyncScope}. */
export function outsideScopes<R>(body: () => R): R {
  return outside(body);
}

/** Returns a function that runs code with the values that all scopes have now. */
export function captureScopes(): <R>(body: () => R) => R {
  return AsyncLocalStorage.snapshot();
}

/** A variable that has its own value in each call, also after an `await`. */
export class AsyncScope<T> {
  readonly #storage = new AsyncLocalStorage<T>();

  /** Runs `body`, and everything that it starts, with a value. */
  run<R>(value: T, body: () => R): R {
    return this.#storage.run(value, body);
  }

  /** Runs `body`, and everything that it starts, without a value. */
  runOutside<R>(body: () => R): R {
    if (this.get() === undefined) return body(); // saves the cost of changing the scope
    return this.#storage.run(undefined as T, body); // `get` may return `undefined` in any case
  }

  /**
   * Sets a value for the rest of the running function, and everything that it starts.
   *
   * If the function has not awaited anything yet, its caller gets the value as well.
   */
  enter(value: T | undefined): void {
    this.#storage.enterWith(value as T); // `get` may return `undefined` in any case
  }

  /** The value that the innermost {@link AsyncScope.run} around the caller has set, if any. */
  get(): T | undefined {
    return this.#storage.getStore();
  }
}
