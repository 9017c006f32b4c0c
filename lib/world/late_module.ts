/** A module that is loaded when it is first used. */

import { loadOutsideCalls } from "./async_scope.ts";

/**
 * Imports a module once, and gives synchronous access to it afterwards.
 *
 * Even a repeated `import()` takes real time. Here only the first use does, so a simulation that
 * has loaded the module before it begins stays repeatable.
 */
export class LateModule<M> {
  /** The module; `undefined` until it is loaded. Code that imported it another way may set this. */
  loaded: M | undefined = undefined;
  readonly #load: () => Promise<M>;
  #loading: Promise<M> | undefined = undefined;

  /** @param load Calls `import()` with a literal, which caches, compilers and bundlers can see. */
  constructor(load: () => Promise<M>) {
    this.#load = load;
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
