/** Entities with stored lists, stored maps and cron timers, and a deleted key. */

import assert from "node:assert/strict";
import type { StoredList, StoredMap } from "../../../../mod.ts";
import { pul } from "../../released/package.ts";
import { assertCalls, byName, type Scene, type Stage, until } from "../scene.ts";

const KEYS = ["small", "large", "cleared", "deleted"];
/** Map keys whose order as UTF-8 is not their order as UTF-16, and one that needs escaping. */
const LABELS = ["a.b *>/'", "\u{1F600}", "\uFF5E"];
/** On NATS, the changes of a call with such items do not fit beside the record. */
const LARGE_BYTES = 150_000;

export function declare(stage: Stage): Scene {
  class Shelf {
    state = { rounds: 0 };
    books: StoredList<unknown> = pul.storedList();
    labels: StoredMap<unknown> = pul.storedMap();

    change(): void {
      const { key } = pul.context();
      const round = this.state.rounds++;
      const bytes = new Uint8Array(key === "large" ? LARGE_BYTES : 1).fill(round);
      for (const n of [0n, 1n, 2n]) this.books.push({ n, bytes });
      this.books.set(round + 1, new Set([`replaced in round ${round}`]));
      this.books.deleteBefore(round + 1);
      if (key === "cleared") this.labels.clear();
      for (const label of LABELS) this.labels.set(`${label}${round}`, new Date(round));
      this.labels.set("latest", round);
      this.labels.delete(`${LABELS[0]}${round - 1}`);
    }
    async dustAt(cron: string): Promise<void> {
      await pul.context().schedule<Shelf>("dust", { cron, timeZone: "Europe/Oslo" }).dust();
    }
    dust(): void {
      stage.calls.push(`dust ${pul.context().key}`);
    }
    async read() {
      return {
        rounds: this.state.rounds,
        length: this.books.length,
        books: await this.books.slice(),
        labels: await Array.fromAsync(this.labels.entries()),
        timers: pul.context().timers().map(({ name, dueAt, cron, timeZone }) => {
          return { name, dueAt, cron, timeZone };
        }),
      };
    }
  }

  const shelves = pul.entity(Shelf, { ...stage.place, name: "Shelf" });

  return {
    exported: { shelves },

    async write() {
      for (const key of KEYS) await shelves.at(key).change();
      if (stage.node === "stopped") return;
      await shelves.at("small").dustAt("0 9 29 2 *");
      await shelves.at("daily").dustAt("30 14 * * *");
      await shelves.at("deleted").$delete();
    },

    async read() {
      const keys = (await Array.fromAsync(shelves.keys())).sort();
      return { keys, ...await byName(KEYS, (key) => shelves.at(key).read()) };
    },

    async finish() {
      await until(() => stage.calls.length > 0);
      const { timers } = await shelves.at("daily").read();
      assert.equal(Number(timers[0]?.dueAt), Date.parse("2020-06-02T12:30:00Z"));
      const sizes = await byName(KEYS, async (key) => {
        await shelves.at(key).change();
        const { length, books, labels } = await shelves.at(key).read();
        return [length, books.length, labels.length];
      });
      assert.deepEqual(sizes, {
        small: [9, 6, 8],
        large: [9, 6, 8],
        cleared: [9, 6, 4],
        deleted: [3, 2, 4],
      });
      assertCalls(stage, ["dust daily"]);
    },
  };
}
