/**
 * The environment variables of the process.
 *
 * @module
 */

/** A source of environment variables. A `Map` of texts is one. */
export interface Environment {
  /**
   * Reads a variable.
   *
   * @returns `undefined` if it is not set, or the process may not read it.
   */
  get(name: string): string | undefined;
}

interface DenoEnvironment {
  readonly env: Environment;
  readonly permissions: {
    querySync(
      what: { readonly name: "env"; readonly variable: string },
    ): { readonly state: string };
  };
}

interface ProcessEnvironment {
  readonly env: Readonly<Record<string, string | undefined>>;
}

/**
 * The environment of this process.
 *
 * A variable that the process may not read counts as not set. Deno does not ask for the permission.
 */
export const systemEnvironment: Environment = { get: readVariable };

function readVariable(name: string): string | undefined {
  // Deno and Bun have these globals; a browser has neither.
  const globals = globalThis as {
    readonly Deno?: DenoEnvironment;
    readonly process?: ProcessEnvironment;
  };
  // On Deno, just reading `process` loads its code, which takes many milliseconds.
  const deno = globals.Deno;
  if (deno === undefined) return globals.process?.env[name];
  const { state } = deno.permissions.querySync({ name: "env", variable: name });
  return state === "granted" ? deno.env.get(name) : undefined;
}
