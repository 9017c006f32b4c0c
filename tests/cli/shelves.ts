/** An entity with a list and a map, and what `pulsing entity` must show of it on every backend. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { inThisProcess } from "./running_command.ts";

const keyOf = (index: number) => `-${index + 1_000_000}`;

export class Shelf {
  list: pul.StoredList<unknown> = pul.storedList();
  map: pul.StoredMap<unknown> = pul.storedMap();

  add(count: number, value?: unknown): void {
    for (let left = count; left > 0; left--) {
      const index = this.list.length;
      this.map.set(keyOf(index), value ?? index);
      this.list.push(value ?? index);
    }
  }

  trim(before: number): void {
    this.list.deleteBefore(before);
  }
}

export async function expectPages(storage: string): Promise<void> {
  await using system = await pul.actorSystem({
    addr: "127.0.0.1:0",
    storage,
    logger: pul.silentLogger,
  });
  const shelves = pul.entity(Shelf, { name: "Shelf", system });
  const pulsing = inThisProcess({ PULSING_SEEDS: system.addr! });
  /** Follows the notes, and returns the keys of each page. */
  const pages = async (words: string, after = ""): Promise<unknown[][]> => {
    const command = pulsing(`entity Shelf ${words}${after}`);
    const keys = (await command.values()).map(({ key }) => key);
    const next = /--after='(.*)'/.exec(command.stderr)?.[1];
    return [keys, ...next ? await pages(words, ` --after=${next}`) : []];
  };
  await shelves.at("a").add(6);
  await shelves.at("a").trim(2);
  const [{ collections: [map, list] }] = await pulsing("entity Shelf a").values();
  assert.deepEqual([list.size, list.items[0]], [4, { key: 5, value: 5 }]);
  assert.deepEqual([map.size, map.items[0]], [6, { key: keyOf(0), value: 0 }]);
  assert.deepEqual(await pages("a --items list --limit 2"), [[5, 4], [3, 2]]);
  assert.deepEqual(await pages("a --items list --after 1"), [[]]);
  assert.deepEqual(await pages("a --items list --after 99"), [[5, 4, 3, 2]]);
  assert.deepEqual(await pages("a --items map --limit 3"), [
    [0, 1, 2].map(keyOf),
    [3, 4, 5].map(keyOf),
  ]);
  await shelves.at("large").add(3, "x".repeat(400_000));
  assert.deepEqual(await pages("large --items list"), [[2, 1], [0]]);
  assert.deepEqual(await pages("large --items map"), [[0, 1].map(keyOf), [keyOf(2)]]);
}
