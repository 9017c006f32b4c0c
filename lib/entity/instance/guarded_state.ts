/**
 * The frozen state that streams and read-only methods see, and the error for a change of it.
 *
 * It has no proxies or accessors, so it can be cloned, compared and printed like any other value.
 *
 * @module
 */

import { currentEnvelope } from "../../actor/current_call.ts";
import type { EntityScope } from "../../actor/entity_context.ts";
import { forEachObject, isPlain } from "./change_check.ts";

/** The methods that change each kind of value. Freezing alone stops only those of lists. */
const DATE_CHANGES = Object.getOwnPropertyNames(Date.prototype).filter((name) => /^set/.test(name));
const MAP_CHANGES = ["set", "delete", "clear"];
const SET_CHANGES = ["add", "delete", "clear"];
const LIST_CHANGES = [
  ...["push", "pop", "shift", "unshift", "splice"],
  ...["sort", "reverse", "fill", "copyWithin"],
];
const REFUSED_METHOD: PropertyDescriptor = { value: refuseChange };
/** What V8 and JavaScriptCore say when code changes a frozen object. */
const FROZEN_MESSAGE =
  /read.?only property|not (?:extensible|writable)|(?:Cannot|Unable to) delete property/;

/** Makes each change to a value throw a `TypeError`. Only bytes and errors stay changeable. */
export function deepFreeze(value: unknown): unknown {
  forEachObject(value, (part) => {
    if (Array.isArray(part)) freezeWith(part, LIST_CHANGES);
    else if (isPlain(part)) Object.freeze(part);
    else if (part instanceof Map) freezeWith(part, MAP_CHANGES);
    else if (part instanceof Set) freezeWith(part, SET_CHANGES);
    else if (part instanceof Date) freezeWith(part, DATE_CHANGES);
  });
  return value;
}

/** @throws {TypeError} Always. It is logged too, since libraries swallow the errors of callbacks. */
export function refuseChange(): never {
  throw loggedRefusal(currentEnvelope()?.cell?.entity);
}

/** Replaces the engine's error about a frozen object with one that says what to do. */
export function explainFrozen(thrown: unknown, entity: EntityScope): unknown {
  const isAboutFrozen = thrown instanceof TypeError && FROZEN_MESSAGE.test(thrown.message);
  return isAboutFrozen ? loggedRefusal(entity, { cause: thrown }) : thrown;
}

function loggedRefusal(entity: EntityScope | undefined, options?: ErrorOptions): TypeError {
  const error = new TypeError(
    "Cannot change the state in a stream or a read-only method: call a method that does, " +
      "as in await Chat.at(pul.context().key).remember(answer)",
    options,
  );
  entity?.warn("a stream or a read-only method has tried to change the state", { error });
  return error;
}

function freezeWith(part: object, refusedMethods: readonly string[]): void {
  if (!Object.isExtensible(part)) return; // a decoded object, such as a tensor, may freeze its parts
  for (const name of refusedMethods) Object.defineProperty(part, name, REFUSED_METHOD);
  Object.freeze(part);
}
