/** How references, proxies and streams look to tools that print, compare, copy or wrap objects. */

/** The methods that `console.log` calls on Node, Bun and Deno. */
const INSPECT = [Symbol.for("nodejs.util.inspect.custom"), Symbol.for("Deno.customInspect")];

/** Fields that exist only for tools. */
interface ToolFields {
  $uncloneable?: symbol;
  $actor?: string;
}

/**
 * Makes `structuredClone` and `postMessage` refuse an object.
 *
 * Both copy only public fields, which would give a broken copy that fails later. They refuse
 * symbols, though, and their error message contains the description of the symbol.
 *
 * @param why A symbol whose name completes "… could not be cloned".
 */
export function refuseClones(object: object, why: symbol): void {
  (object as ToolFields).$uncloneable = why;
}

/** Makes an object equal to others with the same id, for `assert.deepEqual` and the like. */
export function compareBy(object: object, id: string): void {
  (object as ToolFields).$actor = id;
}

/**
 * Sets how all instances of a class look.
 *
 * `console.log` prints them as `String` does. Vue and lodash leave them alone, since they wrap or
 * copy only objects whose tag is `Object`.
 */
export function showAs(prototype: object, tag: string): void {
  Object.defineProperty(prototype, Symbol.toStringTag, { value: tag });
  inspectAsString(prototype);
}

/** Makes `console.log` print an object as `String` does. */
export function inspectAsString(prototype: object): void {
  const value = function (this: object) {
    return String(this); // not `toString`, which can be a method of an actor
  };
  for (const name of INSPECT) Object.defineProperty(prototype, name, { value });
}
