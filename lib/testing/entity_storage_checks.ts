/** The test suite that every storage of entities must pass. */

import type { EntityRecord, EntityStorage } from "../entity/storage.ts";
import { sleep, systemClock } from "../world/clock.ts";

/** One test. It gets two openings of the same empty storage, as two nodes would have them. */
export type EntityStorageCheck = (one: EntityStorage, other: EntityStorage) => Promise<void>;

/**
 * The tests of an `EntityStorage` by name, for any test runner. The caller opens and closes.
 *
 * @example Test a storage in a map
 * ```ts
 * import type { EntityRecord, EntityStorage } from "@pulsing/core";
 * import { entityStorageChecks } from "@pulsing/core/testing";
 *
 * for (const check of Object.values(entityStorageChecks)) {
 *   const rows = new Map<string, EntityRecord & { revision: number }>();
 *   const storage: EntityStorage = {
 *     load: (key) => rows.get(key),
 *     store(key, record, expected) {
 *       if ((rows.get(key)?.revision ?? 0) !== expected) return undefined;
 *       rows.set(key, { ...record, revision: expected + 1 });
 *       return expected + 1;
 *     },
 *     due: (until) =>
 *       [...rows].flatMap(([key, { dueAt = Infinity }]) => dueAt <= until ? { key, dueAt } : [])
 *         .sort((a, b) => a.dueAt - b.dueAt),
 *     count: () => rows.size,
 *     close() {},
 *   };
 *   await check(storage, storage);
 * }
 * ```
 */
export const entityStorageChecks: Readonly<Record<string, EntityStorageCheck>> = {
  async "a key that was never stored has no record"(one, other) {
    expect("the id of a second opening", other.id, one.id);
    await expectRecord(one, "a", undefined);
    expect("a write that expects a record", await one.store("a", recordOf(1), 1), undefined);
    expect("the count", await one.count(), 0);
  },

  async "each write has a higher revision, and other nodes see it at once"(one, other) {
    let revision = 0;
    for (const length of [1, 100_000, 300]) {
      const record = recordOf(length);
      const next = await one.store("a", record, revision) ?? 0;
      expect("that the revision has grown", next > revision, true);
      await expectRecord(other, "a", { ...record, revision: revision = next });
    }
    expect("the count", await other.count(), 1);
  },

  async "a writer that was replaced changes nothing"(one, other) {
    const first = await one.store("a", recordOf(1), 0) ?? 0;
    const revision = await other.store("a", recordOf(2), first);
    for (const old of [0, first]) {
      expect("an outdated write", await one.store("a", recordOf(3, 5), old), undefined);
    }
    await expectRecord(one, "a", { ...recordOf(2), revision });
    await expectDue(one, 10, []);
  },

  async "of concurrent writes exactly one is stored"(one, other) {
    for (let round = 0, revision = 0; round < 5; round++) {
      const writes = [one, other, one, other].map((to, n) =>
        to.store("a", recordOf(n + 1), revision)
      );
      const results = await Promise.all(writes);
      expect("the number of stored writes", results.filter(Boolean).length, 1);
      revision = results.find(Boolean) ?? 0;
      await expectRecord(one, "a", { ...recordOf(results.indexOf(revision) + 1), revision });
    }
  },

  async "similar keys have records of their own"(one, other) {
    const texts = [
      "",
      "a",
      "A",
      "a ",
      "a.b",
      "*",
      ">",
      "%",
      "../a",
      "\u00e9",
      "e\u0301",
      "😀",
      "\0",
    ];
    const keys = [...texts, ["a"], "x".repeat(1_022)].map((key) => JSON.stringify(key));
    const revisions = await Promise.all(
      keys.map((key, n) => one.store(key, recordOf(n + 1, n), 0)),
    );
    for (const [n, key] of keys.entries()) {
      await expectRecord(other, key, { ...recordOf(n + 1), revision: revisions[n] });
    }
    await expectDue(other, keys.length, keys.map((key, n) => [key, n]));
  },

  async "due keys are listed in order, as their last write has set them"(one, other) {
    const now = 4_000_000_000_000;
    const a = await one.store("a", recordOf(1, now), 0) ?? 0;
    const b = await one.store("b", recordOf(1, now - 1), 0) ?? 0;
    await one.store("c", recordOf(1, now + 1), 0);
    await expectDue(other, now, [["b", now - 1], ["a", now]]);
    await one.store("a", recordOf(1), a);
    await one.store("b", recordOf(1, now + 2), b);
    await expectDue(other, now + 2, [["c", now + 1], ["b", now + 2]]);
  },

  async "many due keys are all listed, also those with the same time"(one, other) {
    const due = Array.from(
      { length: 600 },
      (_, n): [string, number] => [`k${n}`, Math.floor(n / 7)],
    );
    await Promise.all(due.map(([key, dueAt]) => one.store(key, recordOf(1, dueAt), 0)));
    await expectDue(other, due.length, due);
  },
};

function recordOf(length: number, dueAt?: number): EntityRecord {
  return { bytes: Uint8Array.from({ length }, (_, index) => index), dueAt };
}

async function expectRecord(
  storage: EntityStorage,
  key: string,
  expected: { bytes: Uint8Array; revision: number | undefined } | undefined,
): Promise<void> {
  const stored = await storage.load(key);
  expect(`the revision of ${key}`, stored?.revision, expected?.revision);
  expect(`the bytes of ${key}`, stored?.bytes.join(), expected?.bytes.join());
  if (storage.revision) expect("revision()", await storage.revision(key), expected?.revision ?? 0);
}

/** The list may lag, here by ten seconds. */
async function expectDue(
  storage: EntityStorage,
  until: number,
  expected: readonly (readonly [string, number])[],
): Promise<void> {
  for (let tries = 100;; tries--) {
    const due = await Array.fromAsync(storage.due(until), ({ key, dueAt }) => [key, dueAt]);
    const [got, wanted] = [due, expected].map(dueText);
    if (tries === 0 || got === wanted) return expect("due()", got, wanted);
    await sleep(systemClock, 100);
  }
}

/** Keys with the same time may come in any order. */
function dueText(due: readonly (readonly unknown[])[]): string {
  const entries = due.map(([key, dueAt]) => `${key} at ${dueAt}`).sort();
  return `${due.length} keys: ${entries.join(", ")}; in the order ${due.map(([, dueAt]) => dueAt)}`;
}

function expect(what: string, actual: unknown, expected: unknown): void {
  if (actual === expected) return;
  const texts = [String(actual), String(expected)] as const;
  let same = 0;
  while (same < texts[0].length && texts[0][same] === texts[1][same]) same++;
  const [got, wanted] = texts.map((text) =>
    same < 100 ? text.slice(0, 200) : `…${text.slice(same - 100, same + 100)}`
  );
  throw new Error(`Cannot confirm ${what}: expected "${wanted}", got "${got}"`);
}
