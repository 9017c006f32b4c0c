/**
 * Finds the classes whose instances lose data when only their public fields are sent. Nodes and the
 * gateway's client both warn of them.
 *
 * @module
 */

/** A use of a private field in the source of a class. A call of a private method does not match. */
const PRIVATE_FIELD = /\bthis\.(#[\w$]+)(?![\w$(])/;

/** The most classes that get a warning. */
const MAX_WARNINGS = 256;

/**
 * Returns an `onUndeclared` for the codec, which calls `warn` once for each class that loses data.
 *
 * @param warn Gets the name of the class, and of a member that is lost.
 * @param isDeclared Whether a prototype is that of a declared class, whose subclasses lose data.
 */
export function onceForLossyClass(
  warn: (name: string | undefined, lost: string) => void,
  isDeclared?: (prototype: object) => boolean,
): (prototype: object) => void {
  const checked = new WeakSet<object>();
  // By name too, since a function may define its class anew at each call.
  const warned = new Set<string>();
  return (prototype) => {
    if (checked.has(prototype)) return;
    checked.add(prototype);
    const lost = lostMemberOf(prototype, isDeclared);
    const name = prototype.constructor?.name;
    const key = `${name} ${lost}`;
    if (lost === undefined || warned.has(key) || warned.size >= MAX_WARNINGS) return;
    warned.add(key);
    warn(name, lost);
  };
}

/** A getter, a `toJSON` or a private field of a class: a sign that it has more than its fields. */
function lostMemberOf(
  prototype: object,
  isDeclared?: (level: object) => boolean,
): string | undefined {
  for (let level = prototype; !isKnownToCodec(level);) {
    if (isDeclared?.(level)) return "toData";
    const members = Object.entries(Object.getOwnPropertyDescriptors(level));
    const [hidden] = members.find(([name, { get }]) =>
      get ? name !== "__proto__" : name === "toJSON"
    ) ?? [];
    const lost = hidden ?? PRIVATE_FIELD.exec(sourceOf(level.constructor))?.[1];
    if (lost !== undefined) return lost;
    level = Object.getPrototypeOf(level);
  }
  return undefined;
}

/** Where the search for members that are not sent ends. */
function isKnownToCodec(level: object | null): boolean {
  return level === null || [Object, Date, Map, Set, RegExp].some((cls) => cls.prototype === level);
}

function sourceOf(cls: unknown): string {
  return typeof cls === "function" ? Function.prototype.toString.call(cls) : "";
}
