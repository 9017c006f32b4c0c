/**
 * Entities with stored lists, maps and timers. Today and the releases run this same file.
 *
 * Each round changes every shelf. The same changes, made to an array and a `Map`, tell what a shelf
 * must hold after some rounds.
 *
 * @module
 */

import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { ActorSystem, Entity, EntityTimer, StoredList, StoredMap } from "../../../../mod.ts";
import { pul } from "../package.ts";
import type { Storage } from "../stateful_host.ts";

type Key = string | readonly string[];

/** With so many keys, both nodes of a cluster own some. */
export const SHELVES: readonly Key[] = [
  "many items",
  "large items",
  ...Array.from({ length: 9 }, (_, n) => [`ü/${n}`, ["tenant", `${n}`]]).flat(),
];

/** It is filled and deleted in each round. */
const DELETED = "deleted";
/** Map keys whose order as UTF-8 is not their order as UTF-16, and some that need escaping. */
const LABELS = ["a", "a.b *>", "\u{1F600}", "\uFF5E", "z/\\'"];
/** Two rounds add more than one page of a read holds. */
const MANY_ITEMS = 550;
const LARGE_BYTES = 150_000;
const YEARLY = { cron: "0 9 29 2 *", timeZone: "Europe/Oslo" };
const FAR_AHEAD = Date.UTC(2200, 0);

interface Collections {
  readonly books: Pick<StoredList<unknown>, "push" | "set" | "deleteBefore">;
  readonly labels: Pick<StoredMap<unknown>, "set" | "delete" | "clear">;
}

/** What the reads of a shelf give. */
interface Contents {
  readonly rounds: number;
  readonly length: number;
  readonly books: readonly unknown[];
  readonly last: unknown;
  readonly labels: readonly unknown[];
  readonly withPrefix: readonly unknown[];
}

class Shelf {
  state = { rounds: 0 };
  books: StoredList<unknown> = pul.storedList();
  labels: StoredMap<unknown> = pul.storedMap();

  async change(round: number): Promise<void> {
    const context = pul.context();
    this.state.rounds++;
    change(this, context.key, round);
    await context.schedule<Shelf>("cron", YEARLY).refuse();
    await context.schedule<Shelf>(`once ${round}`, { at: FAR_AHEAD + round }).refuse();
  }
  refuse(): never {
    this.books.push("undone");
    this.labels.clear();
    throw new pul.PulsingBusinessError(402, "no");
  }
  async read(): Promise<Contents & { timers: EntityTimer[] }> {
    return {
      rounds: this.state.rounds,
      length: this.books.length,
      books: await this.books.slice(),
      last: await this.books.at(-1),
      labels: await Array.fromAsync(this.labels.entries()),
      withPrefix: await Array.fromAsync(this.labels.entries({ prefix: "a." })),
      timers: pul.context().timers(),
    };
  }
  async *follow(from: number): AsyncGenerator<unknown> {
    yield* this.books.follow(from);
  }
}

/** The shelves as one node sees them. The node hosts them too. */
export class Shelves {
  readonly all: Entity<typeof Shelf>;

  constructor(system: ActorSystem, storage: Storage) {
    this.all = pul.entity(Shelf, { ...storage, name: "Shelf", system, readOnly: ["read"] });
  }

  /** Makes the changes of a round, and some that must leave no trace. */
  async change(round: number): Promise<void> {
    await Promise.all([...SHELVES, DELETED].map(async (key) => {
      await this.all.at(key).change(key === DELETED ? 0 : round);
      await assert.rejects(this.all.at(key).refuse(), { code: 402 });
    }));
    await this.all.at(DELETED).$delete();
  }

  /** Asserts that the shelves hold all that so many rounds have left, and nothing else. */
  async check(rounds: number): Promise<void> {
    const keys = await Array.fromAsync(this.all.keys());
    assert.deepEqual(new Set(keys), new Set(SHELVES));
    await Promise.all(SHELVES.map((key) => this.#checkShelf(key, rounds)));
    const { length, books, labels, timers } = await this.all.at(DELETED).read();
    assert.deepEqual([length, books, labels, timers], [0, [], [], []]);
  }

  async #checkShelf(key: Key, rounds: number): Promise<void> {
    const { timers: [cron, ...once], ...found } = await this.all.at(key).read();
    const expected = expectedOf(key, rounds);
    assert.deepEqual(found, expected);
    assert.deepEqual({ cron: cron?.cron, timeZone: cron?.timeZone }, YEARLY);
    assert.deepEqual(
      once.map(({ name, method, dueAt }) => [name, method, Number(dueAt)]),
      Array.from({ length: rounds }, (_, round) => [`once ${round}`, "refuse", FAR_AHEAD + round]),
    );
  }

  /** Reads the last book of each shelf as a stream. No key may move meanwhile. */
  async follow(rounds: number): Promise<void> {
    await Promise.all(SHELVES.map(async (key) => {
      const { length, last } = expectedOf(key, rounds);
      for await (const book of this.all.at(key).follow(length - 1)) {
        return assert.deepEqual(book, last);
      }
      assert.fail("the stream has ended without a book");
    }));
  }
}

function change({ books, labels }: Collections, key: Key, round: number): void {
  const count = key === "many items" ? MANY_ITEMS : 4;
  const bytes = new Uint8Array(key === "large items" ? LARGE_BYTES : 1).fill(round);
  for (let n = 0; n < count; n++) books.push({ n: BigInt(n), at: new Date(round), bytes });
  books.set(round + 1, new Set([`replaced in round ${round}`]));
  books.deleteBefore(round + 1);
  if (Array.isArray(key) && round % 2 === 1) labels.clear();
  for (const label of LABELS) labels.set(`${label}${round}`, new Map([[label, bytes]]));
  labels.set("latest", round);
  labels.delete(`a${round - 1}`);
}

function expectedOf(key: Key, rounds: number): Contents {
  const books: unknown[] = [];
  const labels = new Map<string, unknown>();
  let first = 0;
  const list = {
    push: (...items: unknown[]) => books.push(...items),
    set(index: number, item: unknown) {
      books[index] = item;
    },
    deleteBefore(index: number) {
      first = index;
    },
  };
  for (let round = 0; round < rounds; round++) change({ books: list, labels }, key, round);
  const sorted = [...labels].sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b)));
  return {
    rounds,
    length: books.length,
    books: books.slice(first),
    last: books.at(-1),
    labels: sorted,
    withPrefix: sorted.filter(([label]) => label.startsWith("a.")),
  };
}
