/**
 * Finds out whether an instance of a class that `valueClass` has declared has changed, for
 * `change_check.ts`.
 *
 * Only `toData` can see private fields, so its results are compared, by their contents. But a
 * `toData` that encrypts gives another result each time, which would make each call a write. For
 * such a class, the public fields and the getters are compared instead.
 *
 * @module
 */

import { refRecordOf } from "../../../actors/system/node/ref_table.ts";
import { classFormOf } from "../../../actors/wire/class_rules.ts";
import type { ClassForm } from "../../../actors/wire/codec_hooks.ts";
import { bytesOf } from "../../../actors/wire/zero_copy.ts";
import { isSameBytes } from "../../../base/platform/byte_comparison.ts";

/** All that a value contains, as one list of primitives, bytes and prototypes. */
type Contents = unknown[];

/** Returns what stands for an instance within a value. */
type ReadInstance = (instance: object, form: ClassForm) => unknown;

/** In {@link Contents}, it comes before the number of an object that has occurred already. */
const REPEATED = Symbol("repeated");

/** The classes whose `toData` has given two different results for one instance. */
const unsteadyForms = new WeakSet<ClassForm>();

/**
 * Returns a function that tells whether an instance is as it is now. If `toData` throws, the
 * instance counts as changed, so that the encoder reports the error.
 */
export function instanceCheckOf(instance: object): () => boolean {
  const before = contentsOrNone(instance, readAndCompare);
  return () => {
    const now = contentsOrNone(instance, read);
    return before !== undefined && now !== undefined && isSameContents(before, now);
  };
}

function read(instance: object, form: ClassForm): unknown {
  return unsteadyForms.has(form) ? publicPartsOf(instance) : form.toData(instance);
}

/** Like {@link read}, and first finds out whether `toData` gives the same result twice. */
function readAndCompare(instance: object, form: ClassForm): unknown {
  if (unsteadyForms.has(form)) return publicPartsOf(instance);
  const data = form.toData(instance);
  const withoutInner = (data: unknown) => contentsOf(data, () => undefined);
  if (isSameContents(withoutInner(data), withoutInner(form.toData(instance)))) return data;
  unsteadyForms.add(form);
  return publicPartsOf(instance);
}

/** The values of an instance's own fields, and of the getters of its classes. */
function publicPartsOf(instance: object): unknown[] {
  const parts: unknown[] = Object.entries(instance);
  let level = Object.getPrototypeOf(instance);
  for (; level !== null && level !== Object.prototype; level = Object.getPrototypeOf(level)) {
    for (const { get } of Object.values(Object.getOwnPropertyDescriptors(level))) {
      try {
        if (get !== undefined) parts.push(get.call(instance));
      } catch {
        parts.push(undefined); // a getter may refuse, as that of a locked secret does
      }
    }
  }
  return parts;
}

function contentsOrNone(instance: object, readInstance: ReadInstance): Contents | undefined {
  try {
    return contentsOf(instance, readInstance);
  } catch {
    return undefined;
  }
}

/** Lists a value by its contents, since `toData` makes new objects each time. */
function contentsOf(root: unknown, readInstance: ReadInstance): Contents {
  const contents: Contents = [];
  const numbers = new Map<object, number>();
  const add = (value: unknown): void => {
    if (typeof value !== "object" || value === null) {
      contents.push(typeof value === "function" ? Function : value);
      return;
    }
    const number = numbers.get(value);
    if (number !== undefined) {
      contents.push(REPEATED, number);
      return;
    }
    numbers.set(value, numbers.size);
    const form = classFormOf(value);
    if (form === undefined && (ArrayBuffer.isView(value) || value instanceof ArrayBuffer)) {
      contents.push(value.constructor, bytesOf(value).slice());
      return;
    }
    const parts = form === undefined ? partsOf(value) : [readInstance(value, form)];
    contents.push(Object.getPrototypeOf(value), parts.length);
    parts.forEach(add);
  };
  add(root);
  return contents;
}

/** The direct parts of an object. One that cannot be stored has none. */
function partsOf(value: object): readonly unknown[] {
  if (Array.isArray(value) || value instanceof Set) return [...value];
  if (value instanceof Map) return [...value].flat();
  if (value instanceof Date) return [value.getTime()];
  if (value instanceof Error) return [value.message, value.cause];
  if (value instanceof RegExp) return [String(value)];
  const prototype: unknown = Object.getPrototypeOf(value);
  const isPlain = prototype === Object.prototype || prototype === null;
  return isPlain ? Object.entries(value).flat() : [refRecordOf(value)];
}

function isSameContents(one: Contents, other: Contents): boolean {
  return one.length === other.length && one.every((item, at) => {
    const same = other[at];
    const areBytes = item instanceof Uint8Array && same instanceof Uint8Array;
    return Object.is(item, same) || (areBytes && isSameBytes(item, same));
  });
}
