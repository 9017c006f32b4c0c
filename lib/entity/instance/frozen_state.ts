/**
 * The state as streams and read-only methods see it, and the error for a change of it.
 *
 * It has no proxies, which `structuredClone` would refuse. So some changes are refused by the engine,
 * whose error is replaced only when it leaves the method.
 *
 * @module
 */

import { refOfProxy } from "../../actor/classes/proxy.ts";
import { currentEnvelope } from "../../actor/current_call.ts";
import type { EntityScope } from "../../actor/entity_context.ts";
import { isPlain, objectsIn } from "./change_check.ts";

/** How many of the last items of a list refuse changes by themselves. The engine does for the rest. */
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

/**
 * Makes changes to a value throw a `TypeError`. Bytes cannot be protected.
 *
 * That takes longer than decoding, so each property of an object gets it when it is first read.
 */
export function frozen(value: unknown): unknown {
  if (typeof value !== "object" || value === null) return value;
  if (refOfProxy(value) !== undefined || !Object.isExtensible(value)) return value;
  if (value instanceof Date) Object.freeze(refuseMethods(value, DATE_CHANGES));
  else if (Array.isArray(value)) freezeList(value);
  else if (isPlain(value)) refuseAssignments(value);
  else if (value instanceof Map || value instanceof Set) {
    Object.freeze(refuseMethods(value, COLLECTION_CHANGES));
    value.forEach((item, key) => (frozen(item), frozen(key)));
  }
  return value;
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

function refusal(entity: EntityScope | undefined, options?: ErrorOptions): TypeError {
  const error = new TypeError(
    "Cannot change the state in a stream or a read-only method: call a method that does, " +
      "as in await Chat.at(pul.context().key).remember(answer)",
    options,
  );
  entity?.warn("a stream or a read-only method has tried to change the state", { error });
  return error;
}

function refuseMethods(value: object, names: readonly string[]): object {
  for (const name of names) {
    if (name in value) Object.defineProperty(value, name, { value: refuseChange });
  }
  return value;
}

/** Without accessors for its indexes, with which Bun would find it equal to no other list. */
function freezeList(list: unknown[]): void {
  Object.freeze(refuseMethods(list, LIST_CHANGES));
  list.slice(-MAX_GUARDED).forEach(frozen);
  if (list.length <= MAX_GUARDED) return;
  for (const [part] of objectsIn(list.slice(0, -MAX_GUARDED))) {
    if (Array.isArray(part) || isPlain(part)) Object.freeze(part);
    else frozen(part);
  }
}

function refuseAssignments(object: object): void {
  const copy = { ...object };
  for (const [name, value] of Object.entries(copy)) {
    Object.defineProperty(object, name, { get: () => frozen(value), set: refuseChange });
  }
  // Else a log shows accessors in place of the values.
  Object.freeze(Object.defineProperty(object, INSPECT, { value: () => copy }));
}
