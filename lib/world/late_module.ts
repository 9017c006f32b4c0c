/** A module that is loaded when it is first used. */

import { loadOutsideCalls } from "./async_scope.ts";

/**
 * Imports a module once, and has it at hand afterwards.
 *
 * Even a repeated `import()` takes real time. Here only the first use does, so a simulation that
 * has loaded the module before it begins stays repeatable.
 */
export class LateModule<M> {
  /** `undefined` until the module is there. Code that has imported it in another way may set it. */
  loaded: M | undefined = undefined;
  readonly #load: () => Promise<M>;
  #loading: Promise<M> | undefined = undefined;

  /** @param load Calls `import()` with a literal, which caches, compilers and bundlers can see. */
  constructor(load: () => Promise<M>) {
    this.#load = load;
  }

  /** Imports the module, unless it is there. Those who wait for it go on in their order. */
  async load(): Promise<M> {
    if (this.loaded === undefined) {
      this.#loading ??= loadOutsideCalls(this.#load);
      this.loaded = await this.#loading;
    }
    return this.loaded;
  }
}
