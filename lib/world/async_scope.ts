/**
 * A variable whose value belongs to a call and survives its awaits.
 *
 * This is the only file that uses `AsyncLocalStorage`.
 *
 * @module
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { PulsingRuntimeError } from "../errors.ts";
import { isOutOfFiles, oldRuntimeError, OUT_OF_FILES } from "./runtime.ts";

type Storage<T> = Pick<AsyncLocalStorage<T>, "enterWith" | "getStore"> & {
  run<A extends unknown[], R>(value: T, body: (...args: A) => R, ...args: A): R;
};

/** The record that Deno hands from code to its callbacks. Its `AsyncLocalStorage` is built on it. */
export interface ContextSlot {
  getAsyncContext(): Readonly<Record<symbol, unknown>> | undefined;
  setAsyncContext(context: object | undefined): void;
}

const outside = AsyncLocalStorage.snapshot();
const loading = new Set<Promise<unknown>>();

/**
 * Imports a module outside of the current call.
 *
 * Every dynamic import needs this because of a bug in Deno, seen with 2.9.6: after an import within
 * a call, events of unrelated sockets run in the scope of that call.
 *
 * @param load Calls `import()`.
 * @throws {PulsingRuntimeError} kind `"unsupported"`: the runtime is too old for the module; kind
 * `"limit-exceeded"`: the process has too many open files.
 */
export function loadOutsideCalls<M>(load: () => Promise<M>): Promise<M> {
  const loaded = outside(load).catch(explain);
  const forget = () => {
    loading.delete(loaded);
  };
  loading.add(loaded);
  loaded.then(forget, forget);
  return loaded;
}

function explain(error: unknown): never {
  if (isOutOfFiles(error)) {
    const message = `Cannot load a part of the package: ${OUT_OF_FILES}`;
    throw new PulsingRuntimeError(message, { kind: "limit-exceeded", cause: error });
  }
  const [lacking] = /\bnode:\w+/.exec(String(error)) ?? [];
  if (lacking === undefined && !(error instanceof SyntaxError)) throw error;
  throw oldRuntimeError(`load ${lacking ?? "a part of the package"}`) ?? error;
}

/**
 * Resolves when the pending imports have ended, if there are any. Simulated time waits for this.
 */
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
  readonly #storage: Storage<T> = slot ? new SlotStorage(slot) : new AsyncLocalStorage<T>();

  /** Runs `body`, and everything that it starts, with a value. */
  run<A extends unknown[], R>(value: T, body: (...args: A) => R, ...args: A): R {
    return this.#storage.run(value, body, ...args);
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

/**
 * A variable with an entry of its own in the {@link ContextSlot}.
 *
 * Every call enters a scope. Deno's `AsyncLocalStorage` takes 500 ns for that, mostly for an entry in
 * a `WeakMap`, which is more than all the rest of a local call (`bench/local_bench.ts`).
 */
class SlotStorage<T> implements Storage<T> {
  readonly #key = Symbol();
  readonly #slot: ContextSlot;

  constructor(slot: ContextSlot) {
    this.#slot = slot;
  }

  run<A extends unknown[], R>(value: T, body: (...args: A) => R, ...args: A): R {
    const outer = this.#slot.getAsyncContext();
    this.enterWith(value);
    try {
      return body(...args);
    } finally {
      this.#slot.setAsyncContext(outer);
    }
  }

  enterWith(value: T): void {
    this.#slot.setAsyncContext({
      ...quickToCopy(this.#slot.getAsyncContext()),
      [this.#key]: value,
    });
  }

  getStore(): T | undefined {
    return this.#slot.getAsyncContext()?.[this.#key] as T | undefined; // set by `enterWith`
  }
}

const quickCopies = new WeakMap<object, object>();

/**
 * Returns a version of a record that is fast to copy.
 *
 * Deno's own records have no prototype, and V8 takes 500 ns to copy such an object. All calls that
 * arrive on a socket start from one of them. A record never changes, so it is converted once.
 */
function quickToCopy(record: object | undefined): object | undefined {
  if (!record || !isBare(record)) return record;
  let copy = quickCopies.get(record);
  if (copy === undefined) {
    copy = { ...record };
    quickCopies.set(record, copy);
  }
  return copy;
}

function isBare(record: object): boolean {
  return !(record instanceof Object);
}

/**
 * Whether variables in a slot and those of `AsyncLocalStorage` keep each other's values.
 *
 * The slot is not a public API of Deno. Where it is missing or has changed, scopes are only slower.
 */
export function isUsableSlot(slot: ContextSlot): boolean {
  const own = new SlotStorage<number>(slot);
  const other = new AsyncLocalStorage<number>();
  const hasBoth = () => own.getStore() === 1 && other.getStore() === 2;
  try {
    return own.run(1, () => other.run(2, hasBoth)) && other.run(2, () => own.run(1, hasBoth)) &&
      own.run(1, () => other.run(2, captureScopes))(hasBoth) &&
      own.run(1, () => outside(() => own.getStore() === undefined));
  } catch {
    return false;
  }
}

const deno = Reflect.get(Object(globalThis), "Deno");
const core: ContextSlot | undefined = deno?.[deno.internal]?.core;
const slot = core !== undefined && isUsableSlot(core) ? core : undefined;
