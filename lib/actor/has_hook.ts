/**
 * Tells the hooks of an actor from fields and methods that only have the name of one.
 *
 * @module
 */

const HOOK_NAMES: ReadonlySet<string> = new Set(["onStart", "onStop", "onTerminated", "metadata"]);

/**
 * Whether a member of an object is a hook.
 *
 * A field that holds no function is data. The hook `metadata` gets no arguments, so a function of
 * that name with parameters is an ordinary method.
 *
 * @param owner An actor's object, or the prototype of its class.
 */
export function hasHook(owner: object | undefined, name: string): boolean {
  if (owner === undefined || !HOOK_NAMES.has(name)) return false;
  if (typeof Reflect.get(owner, name) !== "function") return false;
  return name !== "metadata" || !hasParameters(owner, name);
}

/** Also looks at the functions that a member hides: a wrapper seldom declares their parameters. */
function hasParameters(owner: object, name: string): boolean {
  for (let level: object | null = owner; level !== null; level = Object.getPrototypeOf(level)) {
    const value: unknown = Object.getOwnPropertyDescriptor(level, name)?.value;
    if (typeof value === "function" && value.length > 0) return true;
  }
  return false;
}
