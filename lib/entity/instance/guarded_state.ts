/**
 * The state as streams and read-only methods see it, and the error for a change of it.
 *
 * It has no proxies, which `structuredClone` would refuse. So its guards miss some changes: a new
 * or a deleted property, an assignment to an index, and any change of the early items of a long list.
 * A comparison finds those.
 *
 * @module
 */

import { refOfProxy } from "../../actor/classes/proxy.ts";
import { currentEnvelope } from "../../actor/current_call.ts";
import { isPlain } from "./change_check.ts";

/** How many of the last items of a list refuse changes by themselves. */
const MAX_GUARDED = 256;
const DATE_CHANGES = Object.getOwnPropertyNames(Date.prototype).filter((name) => /^set/.test(name));
const COLLECTION_CHANGES = ["add", "set", "delete", "clear"];
const LIST_CHANGES = [
  ...["push", "pop", "shift", "unshift", "splice"],
  ...["sort", "reverse", "fill", "copyWithin"],
];
const INSPECT = Symbol.for("nodejs.util.inspect.custom");

/** The warning for a change. */
export const CHANGE_TRIED = "a stream or a read-only method has tried to change the state";

const guardedParts = new WeakSet<object>();
let isGuarding = true;

/**
 * Makes most changes to a value throw a `TypeError`. The others take effect.
 *
 * This takes longer than decoding, so each property of an object gets it when it is first read.
 */
export function guarded(value: unknown): unknown {
  if (typeof value !== "object" || value === null || !isGuarding) return value;
  if (guardedParts.has(value) || refOfProxy(value) !== undefined) return value;
  if (!Object.isExtensible(value)) return value; // the user has frozen it
  guardedParts.add(value);
  if (value instanceof Date) refuseMethods(value, DATE_CHANGES);
  else if (Array.isArray(value)) {
    // No accessors for its indexes, with which Bun would find it equal to no other list.
    refuseMethods(value, LIST_CHANGES);
    for (const item of value.slice(-MAX_GUARDED)) guarded(item);
  } else if (isPlain(value)) refuseAssignments(value);
  else if (value instanceof Map || value instanceof Set) {
    refuseMethods(value, COLLECTION_CHANGES);
    value.forEach((item, key) => (guarded(item), guarded(key)));
  }
  return value;
}

/** Runs a read of a {@link guarded} value that hands none of its parts to the user. */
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
export function refusal(): TypeError {
  return new TypeError(
    "Cannot change the state in a stream or a read-only method: call a method that does, " +
      "as in await Chat.at(pul.context().key).remember(answer)",
  );
}

function refuseMethods(value: object, names: readonly string[]): void {
  for (const name of names) {
    if (name in value) Object.defineProperty(value, name, { value: refuseChange });
  }
}

function refuseAssignments(object: object): void {
  const copy = { ...object };
  for (const [name, value] of Object.entries(copy)) {
    Object.defineProperty(object, name, { get: () => guarded(value), set: refuseChange });
  }
  // Else a log shows accessors in place of the values.
  Object.defineProperty(object, INSPECT, { value: () => copy });
}
