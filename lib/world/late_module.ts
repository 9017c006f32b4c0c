/** A module that is loaded when it is first used. */

import { loadOutsideCalls } from "./async_scope.ts";

const simulated = new Set<LateModule<unknown>>();

/** Imports a module once, and gives synchronous access to it afterwards. */
export class LateModule<M> {
  /** The module; `undefined` until it is loaded. Code that imported it another way may set this. */
  loaded: M | undefined = undefined;
  readonly #load: () => Promise<M>;
  #loading: Promise<M> | undefined = undefined;

  /**
   * @param load Calls `import()` with a literal, which caches, compilers and bundlers can see.
   * @param use Makes {@link loadSimulatedModules} load it before a simulation begins.
   */
  constructor(load: () => Promise<M>, use?: "in simulations too") {
    this.#load = load;
    if (use !== undefined) simulated.add(this);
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
 * Loads the modules that are used in simulations too, and those that they declare in turn.
 *
 * An import within a run changes the order of its tasks, so the first seed of a process would
 * differ from the same seed as a later one.
 */
export async function loadSimulatedModules(): Promise<void> {
  for (const module of simulated) await module.load();
}
