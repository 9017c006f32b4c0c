/**
 * Values for the comparison of two codecs. Keys and short strings come from small stocks, so that
 * they meet in the caches, and differ from each other in one character or in their length.
 *
 * @module
 */

import { Dice, EDGES } from "../../robustness/fuzz/dice.ts";

const LENGTHS = [0, 1, 2, 3, 4, 7, 8, 9, 11, 12, 13, 23, 24, 25, 31, 32, 48, 49, 85, 86, 161];
const LETTERS = [..."ab\0\x7f\xe9\ufeff’世👍", "\ud800", "\udfff"];
const KEYS = [
  ...[
    "id",
    "ix",
    "idx",
    "id\0",
    "type",
    "tape",
    "types",
    "text",
    "role",
    "created_at",
    "crested_at",
  ],
  ...["", "0", "1", "10", "-1", "1.5", "4294967295", "é", "Ã©", "\ud800", "length", "constructor"],
  ...[23, 24, 25, 30, 31, 32].flatMap((length) => ["k".repeat(length), "k".padEnd(length, "j")]),
];
const NUMBERS = [0, -0, NaN, Infinity, -Infinity, 0.5, 5e-324, 2 ** 31 + 0.5, -33, -(2 ** 31) - 1];
const SIZES = [0, 1, 1, 2, 2, 3, 3, 4, 5, 15, 16, 17, 40, 65];

class Instance {}

/** Makes one value. The same seed gives an equal one, which shares nothing with the first. */
export class ValueMaker {
  /** What was asked of the value's getters and proxies, in order. */
  readonly reads: string[] = [];
  readonly #dice: Dice;
  readonly #objects: object[] = [];
  #left: number;

  constructor(seed: number) {
    this.#dice = new Dice(seed);
    this.#left = this.#dice.of([5, 40, 400]);
  }

  value(): unknown {
    const dice = this.#dice;
    this.#left--;
    if (dice.onceIn(1_500)) return dice.of<unknown>([Symbol(), () => {}, Promise.resolve()]);
    if (this.#left < 0 || (this.#objects.length > 0 && !dice.onceIn(3))) return this.#simple();
    return dice.of<() => unknown>([
      () => this.#record(this.#keys()),
      () => this.#record(this.#keys()),
      () => this.#rows(),
      () => this.#list(() => this.value()),
      () => this.#list(() => dice.onceIn(20) ? this.#simple() : dice.below(2_000) / 7 - 100),
      () => dice.onceIn(3) ? dice.of(this.#objects) : this.#special(),
    ])();
  }

  #simple(): unknown {
    const dice = this.#dice;
    return dice.of<() => unknown>([
      () => dice.of(KEYS),
      () => this.#text(),
      () => dice.of(NUMBERS),
      () => dice.of(EDGES) * dice.of([1, -1]),
      () => dice.below(200),
      () => dice.of([true, false, null, undefined, -(2n ** 70n)]),
    ])();
  }

  #text(): string {
    const dice = this.#dice;
    const length = dice.onceIn(300) ? dice.of([4_096, 4_097, 21_846]) : dice.of(LENGTHS);
    const at = dice.below(length + 1);
    return "a".repeat(at) + (dice.onceIn(4) ? "" : dice.of(LETTERS)) + "a".repeat(length - at);
  }

  #keys(): string[] {
    const dice = this.#dice;
    const stock = KEYS.slice(0, dice.of([2, 6, KEYS.length]));
    return Array.from({ length: dice.of(SIZES) }, (_, index) => {
      if (dice.onceIn(1_000)) return "__proto__";
      if (index > 16) return `key${index}`;
      return dice.onceIn(20) ? this.#text() : dice.of(stock);
    });
  }

  /** Objects with the same keys, or nearly so. */
  #rows(): unknown[] {
    const dice = this.#dice;
    const keys = this.#keys().slice(0, 6);
    return this.#list(() => {
      return this.#record(dice.onceIn(5) ? keys.toSpliced(dice.below(6), 1, dice.of(KEYS)) : keys);
    });
  }

  #record(keys: readonly string[]): object {
    const dice = this.#dice;
    const isOdd = keys.length > 0 && dice.onceIn(10);
    const record = Object.create(isOdd ? dice.of([null, Instance.prototype]) : Object.prototype);
    const result = this.#added(record);
    for (const key of keys) this.#define(record, key, this.value(), dice.of(keys));
    return result;
  }

  #list(item: () => unknown): unknown[] {
    const dice = this.#dice;
    const list: unknown[] = [];
    const result = this.#added(list);
    list.length = dice.of(SIZES);
    for (let index = 0; index < list.length; index++) {
      if (!dice.onceIn(100)) this.#define(list, `${index}`, item(), `${index + 1}`);
    }
    if (dice.onceIn(100)) Object.assign(list, { [dice.of(["index", "name"])]: 1 });
    return result;
  }

  #special(): object {
    return this.#added(
      this.#dice.of<() => object>([
        () => new Date(this.#dice.number()),
        () => new Map([[this.value(), this.value()]]),
        () => new Set([this.value(), this.value()]),
        () => new RangeError(this.#text(), { cause: this.value() }),
        () => Float32Array.of(1, 2),
        () => /a/g,
      ])(),
      "never",
    );
  }

  /** Sets a property. Some are getters, which may throw, or delete or change another property. */
  #define(target: object, key: string, value: unknown, other: string): void {
    const flags = { enumerable: true, configurable: true };
    if (!this.#dice.onceIn(30)) {
      Object.defineProperty(target, key, { ...flags, value, writable: true });
      return;
    }
    const effect = this.#dice.below(40);
    const get = () => {
      this.reads.push(`getter ${key}`);
      if (effect === 0) throw new Error("a getter throws");
      if (effect < 5) Reflect.deleteProperty(target, other);
      else if (effect < 10) Object.defineProperty(target, other, { ...flags, value: effect });
      return value;
    };
    Object.defineProperty(target, key, { ...flags, get });
  }

  /** Keeps an object or a proxy of it, so that it can occur again. */
  #added<T extends object>(target: T, proxied: "sometimes" | "never" = "sometimes"): T {
    const isProxied = proxied === "sometimes" && this.#dice.onceIn(20);
    const object = isProxied ? new Proxy<T>(target, this.#traps()) : target;
    this.#objects.push(object);
    return object;
  }

  /** Without `getPrototypeOf`, which finds declared classes also in an object that occurs again. */
  #traps(): ProxyHandler<object> {
    const names = ["get", "has", "ownKeys", "getOwnPropertyDescriptor"] as const;
    return Object.fromEntries(names.map((name) => [name, (...args: unknown[]) => {
      this.reads.push(`${name} ${String(args[1])}`);
      return Reflect.apply(Reflect[name], undefined, args);
    }]));
  }
}
