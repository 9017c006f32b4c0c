/**
 * Finds out whether a call has changed the state of an entity, without encoding the state.
 * `working_state.ts` uses this to decide whether there is anything to write.
 *
 * A snapshot lists every object of the state with its direct contents. The check after each call
 * compares these by identity, so it costs nothing for the length of texts, and allocates nothing
 * for objects and lists. The state stays plain data: there are no proxies in it.
 *
 * @module
 */

import { ActorRef } from "../../../actors/actor/actor_ref.ts";
import { refOfProxy } from "../../../actors/actor/classes/proxy.ts";
import { isSameBytes } from "../../../base/platform/byte_comparison.ts";
import type { Clock } from "../../../base/platform/clock.ts";
import { classFormOf } from "../../../actors/wire/class_rules.ts";
import { bytesOf } from "../../../actors/wire/zero_copy.ts";
import { InstanceChecks } from "./instance_check.ts";

type Fields = Record<string, unknown>;

/** A value of at most this size is compared faster than the clock is read. */
const SMALL_SIZE = 16;
/** The size that each part of a declared instance counts for, since `toData` makes it anew. */
const INSTANCE_PART_SIZE = 8;
/**
 * The pause between optional comparisons, for each value in the state. A value takes about 10 ns.
 */
const PAUSE_MS = 0.000_5;

/** The contents of a value at one moment. */
export class Snapshot {
  readonly #root: unknown;
  /** For each plain object: itself, the length of what follows, then each name and value. */
  readonly #objects: unknown[] = [];
  /** For each list: itself, its length, then its items. */
  readonly #lists: unknown[] = [];
  /** For each other object: whether it is as it was. */
  readonly #others: (() => boolean)[] = [];
  #instances: InstanceChecks | undefined = undefined;
  #size = 0;
  #subclass: string | undefined = undefined;
  #nextAt = -Infinity;

  constructor(root: unknown) {
    this.#root = root;
    const found = new Set<object>(isObject(root) ? [root] : []);
    for (const value of found) {
      if (value instanceof ActorRef || refOfProxy(value) !== undefined) continue;
      if (Array.isArray(value)) this.#addList(value, found);
      else if (isPlain(value)) this.#addObject(value, found);
      else this.#addOther(value, found);
    }
    this.#size += (this.#instances?.size ?? 0) * INSTANCE_PART_SIZE;
  }

  /** About how many values a comparison looks at. */
  get size(): number {
    return this.#size;
  }

  /** The name of a subclass of `Array`, `Map` or `Set` in it, which is stored as its base class. */
  get subclass(): string | undefined {
    return this.#subclass;
  }

  /** The name of a declared class in it in which a change may go unnoticed. */
  get unsteadyClass(): string | undefined {
    return this.#instances?.unsteadyClass;
  }

  /** False if anything differs, or was replaced by an equal copy. */
  matches(root: unknown): boolean {
    // First, since a `toData` may bring the objects that it returns up to date.
    if (this.#instances?.match() === false) return false;
    if (!Object.is(root, this.#root) || !this.#objectsMatch() || !this.#listsMatch()) return false;
    for (const matches of this.#others) if (!matches()) return false;
    return true;
  }

  /** Like `matches`, but false if a getter that was added throws. */
  surelyMatches(root: unknown): boolean {
    try {
      return this.matches(root);
    } catch {
      return false;
    }
  }

  /**
   * Whether an optional comparison may run now, such as the one that looks for the changes of stray
   * callbacks (`late_changes.ts`). They are spaced to take at most a few percent of the time.
   */
  allowsComparison(clock: Clock): boolean {
    if (this.size <= SMALL_SIZE) return true;
    const now = clock.now();
    if (now < this.#nextAt) return false;
    this.#nextAt = now + this.size * PAUSE_MS;
    return true;
  }

  /** This and the next two methods add the objects that they see to `found`. */
  #addObject(object: Fields, found: Set<object>): void {
    const flat = this.#objects;
    const start = flat.push(object, 0);
    for (const name in object) {
      const field = object[name];
      flat.push(name, field);
      if (isObject(field)) found.add(field);
    }
    const length = flat.length - start;
    flat[start - 1] = length;
    this.#size += 1 + length;
  }

  #addList(list: readonly unknown[], found: Set<object>): void {
    this.#lists.push(list, list.length);
    for (const item of list) {
      this.#lists.push(item);
      if (isObject(item)) found.add(item);
    }
    this.#subclass ??= subclassOf(list);
    this.#size += 1 + list.length;
  }

  #addOther(value: object, found: Set<object>): void {
    const form = classFormOf(value);
    if (form !== undefined) {
      this.#instances ??= new InstanceChecks(found);
      this.#instances.add(value, form);
      return;
    }
    const contents = contentsOf(value);
    for (const item of contents) if (isObject(item)) found.add(item);
    this.#others.push(checkOf(value, contents));
    this.#subclass ??= subclassOf(value);
    this.#size += 1 + (isBuffer(value) ? value.byteLength : contents.length);
  }

  #objectsMatch(): boolean {
    const flat = this.#objects;
    for (let at = 0; at < flat.length;) {
      const object = flat[at] as Fields; // as `#addObject` has laid them out
      const end = at + 2 + (flat[at + 1] as number);
      at += 2;
      for (const name in object) {
        if (name !== flat[at] || !isSame(object[name], flat[at + 1])) return false;
        at += 2;
      }
      if (at !== end) return false;
    }
    return true;
  }

  #listsMatch(): boolean {
    const flat = this.#lists;
    for (let at = 0; at < flat.length;) {
      const list = flat[at] as unknown[]; // as `#addList` has laid them out
      if (list.length !== flat[at + 1]) return false;
      at += 2;
      for (let index = 0; index < list.length; index++) {
        if (!isSame(list[index], flat[at + index])) return false;
      }
      at += list.length;
    }
    return true;
  }
}

/** Compares two values as `Object.is` does, but faster where the engine does not know the types. */
function isSame(one: unknown, other: unknown): boolean {
  return (one === other && one !== 0) || Object.is(one, other);
}

/** The direct contents of an object that is neither plain nor a list. */
function contentsOf(value: object): readonly unknown[] {
  if (value instanceof Set) return [...value];
  if (value instanceof Date) return [value.getTime()];
  if (value instanceof Map) return [...value.keys(), ...value.values()];
  if (isBuffer(value)) return [];
  const contents: unknown[] = value instanceof Error ? [value.message, value.cause] : [];
  for (const name in value) contents.push(name, Reflect.get(value, name));
  return contents;
}

function checkOf(value: object, contents: readonly unknown[]): () => boolean {
  if (value instanceof Date) return () => Object.is(value.getTime(), contents[0]);
  if (isBuffer(value)) {
    const copy = bytesOf(value).slice();
    return () => value.byteLength === copy.length && isSameBytes(bytesOf(value), copy);
  }
  return () => {
    const now = contentsOf(value);
    return now.length === contents.length && now.every((item, at) => isSame(item, contents[at]));
  };
}

function subclassOf(value: object): string | undefined {
  const base = [Array, Map, Set].find((base) => value instanceof base);
  return base === undefined || value.constructor === base ? undefined : value.constructor.name;
}

function isBuffer(value: object): value is ArrayBuffer | ArrayBufferView {
  return ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
}

function isObject(value: unknown): value is object {
  return typeof value === "object" && value !== null;
}

/** Whether an object is a plain one, and not an instance of a class. */
export function isPlain(value: object): value is Fields {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === Object.prototype || prototype === null;
}
