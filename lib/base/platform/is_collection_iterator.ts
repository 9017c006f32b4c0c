/**
 * Distinguishes the iterators of collections, which are data, from generators, which are streams.
 */

/** The prototype that all iterators of the language have in common. */
const ITERATOR: unknown = /* @__PURE__ */ iteratorPrototype();

/**
 * The prototype of the iterators that `map`, `filter` and similar helpers return. Old browsers lack
 * it.
 */
const HELPER: unknown = /* @__PURE__ */ helperPrototype();

/**
 * Whether a value is an iterator of a `Map`, a `Set`, a list, a text or the like.
 *
 * The results of iterator helpers such as `map` and `filter` count as well. Generators, database
 * cursors and the user's own iterator classes do not: they may be endless, or hold something open
 * until `return` is called.
 */
export function isCollectionIterator(value: object): value is IteratorObject<unknown> {
  const prototype: object | null = Object.getPrototypeOf(value);
  if (prototype === null) return false;
  if (prototype === HELPER) return true;
  return Object.getPrototypeOf(prototype) === ITERATOR &&
    Object.hasOwn(prototype, Symbol.toStringTag) && !("return" in value);
}

function iteratorPrototype(): unknown {
  return Object.getPrototypeOf(Object.getPrototypeOf([].values()));
}

function helperPrototype(): unknown {
  return "map" in [].values() ? Object.getPrototypeOf([].values().map(String)) : undefined;
}
