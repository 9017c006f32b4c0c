/** Loads modules of this package when they are first used, so that programs start sooner. */

import { loadOutsideCalls } from "./async_scope.ts";
import { PulsingRuntimeError } from "../errors.ts";

const preloaded = new Set<LateModule<unknown>>();

/**
 * Imports a module once, and gives synchronous access to it afterwards.
 *
 * The second argument, `"in simulations too"`, marks a module that is also used in simulated tests.
 * A simulation imports all such modules before it begins, because an import during a simulated run
 * would change the order of its tasks. An ordinary program still imports them on first use.
 */
export class LateModule<M> {
  /** The module; `undefined` until it is loaded. Code that imported it another way may set this. */
  loaded: M | undefined = undefined;
  readonly #load: () => Promise<M>;
  #loading: Promise<M> | undefined = undefined;

  /**
   * @param load Calls `import()` with a literal, which caches, compilers and bundlers can see.
   * @param use If given, {@link preloadLateModules} loads the module before a simulation.
   */
  constructor(load: () => Promise<M>, use?: "in simulations too") {
    this.#load = load;
    if (use !== undefined) preloaded.add(this);
  }

  /** Imports the module unless it is loaded. Callers resume in the order in which they called. */
  async load(): Promise<M> {
    if (this.loaded === undefined) {
      this.#loading ??= loadOutsideCalls(this.#load);
      try {
        this.loaded = await this.#loading;
      } finally {
        this.#loading = undefined; // after a failure, such as too many open files, try again
      }
    }
    return this.loaded;
  }
}

/**
 * A late module that its user may not import, because it lies in a higher layer of `lib/`, or in
 * `transports/`.
 *
 * The user declares it with the type that it needs. `lib/wiring.ts` or `transports/wiring.ts`
 * provides it.
 */
export class HigherModule<M> {
  readonly #action: string;
  #module: LateModule<M> | undefined = undefined;

  /** @param action What the module is needed for. It completes "Cannot …". */
  constructor(action: string) {
    this.#action = action;
  }

  /** Says how to load the module. The parameters are those of a {@link LateModule}. */
  provide(load: () => Promise<M>, use?: "in simulations too"): void {
    this.#module = new LateModule(load, use);
  }

  /**
   * Imports the module unless it is loaded.
   *
   * @throws {PulsingRuntimeError} Kind `"unsupported"`: the program has not imported `mod.ts`.
   */
  load(): Promise<M> {
    if (this.#module !== undefined) return this.#module.load();
    const message = `Cannot ${this.#action}: import "@pulsing/core" first`;
    return Promise.reject(new PulsingRuntimeError(message, { kind: "unsupported" }));
  }
}

/**
 * Loads the modules that are marked "in simulations too" now, and those that they declare in turn.
 *
 * - A simulation needs this because an import within a run changes the order of its tasks. The
 *   first seed of a process would differ from the same seed as a later one.
 * - `bun --hot` needs it because an import after a save loads a module of the package's next copy.
 */
export async function preloadLateModules(): Promise<void> {
  for (const module of preloaded) await module.load();
}
