/**
 * The state as streams and read-only methods see it, and the error for a change of it.
 *
 * It has no proxies, which `structuredClone` would refuse. So its guards miss some changes: a new
 * or a deleted property, an assignment to an index, and any change of the early items of a long list.
 * In a guarded copy a comparison finds those. In a frozen one the engine refuses them.
 *
 * @module
 */

import { refOfProxy } from "../../actor/classes/proxy.ts";
import { currentEnvelope } from "../../actor/current_call.ts";
import { isPlain, objectsIn } from "./change_check.ts";

/** How many of the last items of a list refuse changes by themselves. */
const MAX_GUARDED = 256;
const DATE_CHANGES = Object.getOwnPropertyNames(Date.prototype).filter((name) => /^set/.test(name));
const COLLECTION_CHANGES = ["add", "set", "delete", "clear"];
const LIST_CHANGES = [
  ...["push", "pop", "shift", "unshift", "splice"],
  ...["sort", "reverse", "fill", "copyWithin"],
];
/** What V8 and JavaScriptCore say about a frozen object. */
const ENGINE_WORDS =
  /read.?only property|not (?:extensible|writable)|(?:Cannot|Unable to) delete property/;
const INSPECT = Symbol.for("nodejs.util.inspect.custom");

/** The warning for a change. */
export const CHANGE_TRIED = "a stream or a read-only method has tried to change the state";

type Protection = "guarded" | "frozen";

const guardedParts = new WeakSet<object>();
let isGuarding = true;

/**
 * Makes changes to a value throw a `TypeError`. Those that the guards miss take effect in a guarded
 * value, and those of bytes and errors in a frozen one too.
 *
 * This takes longer than decoding, so each property of an object gets it when it is first read.
 */
export function protect(value: unknown, how: Protection): unknown {
  if (typeof value !== "object" || value === null || !isGuarding) return value;
  if (guardedParts.has(value) || refOfProxy(value) !== undefined) return value;
  if (!Object.isExtensible(value)) return value; // the user may have frozen it
  guardedParts.add(value);
  if (value instanceof Date) refuseMethods(value, DATE_CHANGES);
  else if (Array.isArray(value)) protectList(value, how);
  else if (isPlain(value)) refuseAssignments(value, how);
  else if (value instanceof Map || value instanceof Set) {
    refuseMethods(value, COLLECTION_CHANGES);
    value.forEach((item, key) => (protect(item, how), protect(key, how)));
  } else return value;
  return how === "frozen" ? Object.freeze(value) : value;
}

/** Runs a read of a protected value that hands none of its parts to the user. */
export function withoutGuarding<R>(read: () => R): R {
  isGuarding = false;
  try {
    return read();
  } finally {
    isGuarding = true;
  }
}

/** @throws {TypeError} Always. It is logged too, since libraries swallow the errors of callbacks. */
export function refuseChange(): never {
  const error = refusal();
  currentEnvelope()?.cell?.entity?.warn(CHANGE_TRIED, { error });
  throw error;
}

/** The error for a change. */
export function refusal(options?: ErrorOptions): TypeError {
  return new TypeError(
    "Cannot change the state in a stream or a read-only method: call a method that does, " +
      "as in await Chat.at(pul.context().key).remember(answer)",
    options,
  );
}

/** Whether an error is the engine's refusal to change a frozen object. */
export function isAboutFrozen(error: unknown): boolean {
  return error instanceof TypeError && ENGINE_WORDS.test(error.message);
}

function refuseMethods(value: object, names: readonly string[]): void {
  for (const name of names) {
    if (name in value) Object.defineProperty(value, name, { value: refuseChange });
  }
}

/** No accessors for its indexes, with which Bun would find it equal to no other list. */
function protectList(list: unknown[], how: Protection): void {
  refuseMethods(list, LIST_CHANGES);
  for (const item of list.slice(-MAX_GUARDED)) protect(item, how);
  if (how === "guarded" || list.length <= MAX_GUARDED) return;
  for (const [part] of objectsIn(list.slice(0, -MAX_GUARDED))) {
    if (guardedParts.has(part)) continue; // it may still be getting its guards
    if (Array.isArray(part) || isPlain(part)) Object.freeze(part);
    else protect(part, how);
  }
}

function refuseAssignments(object: object, how: Protection): void {
  const copy = { ...object };
  for (const [name, value] of Object.entries(copy)) {
    Object.defineProperty(object, name, { get: () => protect(value, how), set: refuseChange });
  }
  // Else a log shows accessors in place of the values.
  Object.defineProperty(object, INSPECT, { value: () => copy });
}
