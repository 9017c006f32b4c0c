/**
 * The state as streams and read-only methods see it, and the error for a change of it.
 *
 * It has no proxies, which `structuredClone` would refuse. So some changes are refused by the engine,
 * whose error is replaced only when it leaves the method.
 *
 * @module
 */

import { currentEnvelope } from "../../actor/current_call.ts";
import type { EntityScope } from "../../actor/entity_context.ts";
import { isPlain, objectsIn } from "./change_check.ts";

/** How many lists and objects refuse changes by themselves. That takes longer than decoding them. */
const MAX_GUARDED = 256;
const COLLECTION_CHANGES = ["add", "set", "delete", "clear"];
const LIST_CHANGES = [
  ...["push", "pop", "shift", "unshift", "splice"],
  ...["sort", "reverse", "fill", "copyWithin"],
];
/** What V8 and JavaScriptCore say about a frozen object. */
const ENGINE_WORDS =
  /read.?only property|not (?:extensible|writable)|(?:Cannot|Unable to) delete property/;
const INSPECT = Symbol.for("nodejs.util.inspect.custom");

/** Makes changes to a value throw a `TypeError`. Dates and bytes cannot be protected. */
export function frozen(root: unknown): unknown {
  let left = MAX_GUARDED; // those nearest to the root
  for (const [value] of objectsIn(root)) {
    if (value instanceof Map || value instanceof Set) refuseMethods(value, COLLECTION_CHANGES);
    else if (Array.isArray(value)) {
      if (left-- > 0) refuseMethods(value, LIST_CHANGES);
      Object.freeze(value);
    } else if (isPlain(value)) {
      if (left-- > 0) refuseAssignments(value);
      Object.freeze(value);
    }
  }
  return root;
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

function refuseMethods(value: object, names: readonly string[]): void {
  for (const name of names) {
    if (name in value) Object.defineProperty(value, name, { value: refuseChange });
  }
}

function refuseAssignments(object: object): void {
  for (const [name, value] of Object.entries(object)) {
    Object.defineProperty(object, name, { get: () => value, set: refuseChange });
  }
  let shown: object | undefined; // else a log shows accessors in place of the values
  Object.defineProperty(object, INSPECT, { value: () => shown ??= { ...object } });
}
