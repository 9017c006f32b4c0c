/**
 * The state as streams and read-only methods see it, and the error for a change of it.
 *
 * It has no proxies, which `structuredClone` would refuse. So its guards miss some changes: a new
 * or a deleted property, an assignment to an index, and any change of the early items of a long list.
 * For read-only methods the engine refuses those, and for streams a comparison finds them.
 *
 * @module
 */

import { refOfProxy } from "../../actor/classes/proxy.ts";
import { currentEnvelope } from "../../actor/current_call.ts";
import type { EntityScope } from "../../actor/entity_context.ts";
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

/** Whether an object is still to be guarded, and what is done to it afterwards. */
interface Protection {
  takes(value: object): boolean;
  finish(value: object): unknown;
}

const FREEZING: Protection = { takes: Object.isExtensible, finish: Object.freeze };
const GUARDING: Protection = {
  takes: (value) => isGuarding && !guardedParts.has(value),
  finish: (value) => guardedParts.add(value),
};
const guardedParts = new WeakSet<object>();
let isGuarding = true;

/** Makes changes to a value throw a `TypeError`. Bytes cannot be protected. */
export function frozen(value: unknown): unknown {
  return protect(value, FREEZING);
}

/** Like {@link frozen}, but the changes that the guards miss take effect. */
export function guarded(value: unknown): unknown {
  return protect(value, GUARDING);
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
  throw refusal(currentEnvelope()?.cell?.entity);
}

/** Gives the engine's error about a frozen object the words of {@link refuseChange}. */
export function explainChange(error: unknown, entity: EntityScope): unknown {
  const isOfEngine = error instanceof TypeError && ENGINE_WORDS.test(error.message);
  return isOfEngine ? refusal(entity, { cause: error }) : error;
}

/** The error for a change, which is logged here. */
export function refusal(entity: EntityScope | undefined, options?: ErrorOptions): TypeError {
  const error = new TypeError(
    "Cannot change the state in a stream or a read-only method: call a method that does, " +
      "as in await Chat.at(pul.context().key).remember(answer)",
    options,
  );
  entity?.warn("a stream or a read-only method has tried to change the state", { error });
  return error;
}

/** This takes longer than decoding, so each property of an object gets it when it is first read. */
function protect(value: unknown, how: Protection): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (!how.takes(value) || refOfProxy(value) !== undefined) return value;
  if (!Object.isExtensible(value)) return value; // the user has frozen it
  if (value instanceof Date) how.finish(refuseMethods(value, DATE_CHANGES));
  else if (Array.isArray(value)) protectList(value, how);
  else if (isPlain(value)) refuseAssignments(value, how);
  else if (value instanceof Map || value instanceof Set) {
    how.finish(refuseMethods(value, COLLECTION_CHANGES));
    value.forEach((item, key) => (protect(item, how), protect(key, how)));
  }
  return value;
}

function refuseMethods(value: object, names: readonly string[]): object {
  for (const name of names) {
    if (name in value) Object.defineProperty(value, name, { value: refuseChange });
  }
  return value;
}

/** Without accessors for its indexes, with which Bun would find it equal to no other list. */
function protectList(list: unknown[], how: Protection): void {
  how.finish(refuseMethods(list, LIST_CHANGES));
  for (const item of list.slice(-MAX_GUARDED)) protect(item, how);
  if (list.length <= MAX_GUARDED || how === GUARDING) return;
  for (const [part] of objectsIn(list.slice(0, -MAX_GUARDED))) {
    if (Array.isArray(part) || isPlain(part)) Object.freeze(part);
    else frozen(part);
  }
}

function refuseAssignments(object: object, how: Protection): void {
  const copy = { ...object };
  for (const [name, value] of Object.entries(copy)) {
    Object.defineProperty(object, name, { get: () => protect(value, how), set: refuseChange });
  }
  // Else a log shows accessors in place of the values.
  how.finish(Object.defineProperty(object, INSPECT, { value: () => copy }));
}
