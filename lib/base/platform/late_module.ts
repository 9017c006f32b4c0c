/** A module that is loaded when it is first used. */

import { loadOutsideCalls } from "./async_scope.ts";

const preloaded = new Set<LateModule<unknown>>();

/** Imports a module once, and gives synchronous access to it afterwards. */
export class LateModule<M> {
  /** The module; `undefined` until it is loaded. Code that imported it another way may set this. */
  loaded: M | undefined = undefined;
  readonly #load: () => Promise<M>;
  #loading: Promise<M> | undefined = undefined;

  /**
   * @param load Calls `import()` with a literal, which caches, compilers and bundlers can see.
   * @param use Makes {@link preloadLateModules} load it ahead of its first use.
   */
  constructor(load: () => Promise<M>, use?: "in simulations too") {
    this.#load = load;
    if (use !== undefined) preloaded.add(this);
  }

  /** Imports the module unless it is loaded. Callers resume in the order in which they called. */
  async load(): Promise<M> {
    if (this.loaded === undefined) {
      this.#loading ??= loadOutsideCalls(this.#load);
      this.loaded = await this.#loading;
    }
    return this.loaded;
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
