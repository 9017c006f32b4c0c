/** Changes that pass no accessor: whose they are, and that none is lost without a word. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { Snapshot } from "../../lib/entity/instance/change_check.ts";
import { KeptParts, KeptState } from "../../lib/entity/instance/kept_parts.ts";
import { eventually, test } from "../harness.ts";
import { collect } from "../leak/collector.ts";
import { type Book, bookAt, startBooks } from "./book.ts";
import { Box, code, pause, Rig } from "./rig.ts";

const REFUSED = /in a stream or a read-only method: call a method/;
const DOUBT = /^a failed call has undone changes that may not all be its own[^\n]*$/;
const TRIED = /^a stream or a read-only method has tried to change the state$/;

function fail(): never {
  throw new Error("failed");
}

function zeros(length: number): number[] {
  return Array.from({ length }, () => 0);
}

/** Collects garbage, and lets finalizers run. */
async function collectAll(): Promise<void> {
  for (let round = 0; round < 2; round++) {
    await new Promise<void>((resolve) => pul.systemClock.defer(resolve));
    collect();
  }
}

/** Runs code in a stream, which then ends. */
async function readOnce(rig: Rig, body: (self: Box) => unknown): Promise<void> {
  const stream = rig.at("read").stream(code(body));
  await rig.run(stream.next().then(() => stream.return!()));
}

/** Calls that change the state by themselves, and then fail. */
const FAILING: readonly ((self: Box) => Promise<unknown>)[] = [
  async (self) => (self.add(1), await pause(100)),
  async (self) => (await pause(100), self.add(1)),
  async (self) => (self.add(1), await pause(30), self.add(2), await pause(70), self.add(3)),
  async (self) => (self.add(1), await pul.context().save(), self.add(2), await pause(100)),
];

test("entity: a rollback that undid a callback's change logged no more than an ordinary one", async () => {
  for (const call of FAILING) {
    await using rig = await Rig.start(1);
    for (const isLate of [false, true]) {
      const box = rig.at(`${isLate}`);
      await rig.run(box.run(code(({ state: { items } }) => {
        if (isLate) void pause(50).then(() => items.push("late"));
      })));
      await assert.rejects(rig.run(box.run(code((self) => call(self).then(fail)))));
      await rig.cluster.advance(2_000);
      const logged = rig.warnings.splice(0).join();
      assert.match(logged, isLate ? DOUBT : /^$/, `${call}`);
    }
  }
});

test("entity: correct calls that fail were blamed on a callback each minute", async () => {
  const read = (self: Box) => void pause(50).then(() => self.items());
  // The call before, the one that fails, and what is logged for all keys.
  const cases: readonly (readonly [(self: Box) => unknown, (typeof FAILING)[0], RegExp])[] = [
    [() => {}, async ({ state: { items } }) => (await pause(100), items.push(1)), DOUBT],
    [(self) => self.add(zeros(10_000)), FAILING[0]!, DOUBT],
    [read, FAILING[0]!, DOUBT],
    [read, () => pause(100), /^$/],
  ];
  for (const [before, call, logged] of cases) {
    await using rig = await Rig.start(1);
    for (const box of [rig.at("a"), rig.at("b")]) {
      await rig.run(box.run(code(before)));
      await assert.rejects(rig.run(box.run(code((self) => call(self).then(fail)))));
      await rig.cluster.advance(61_000);
    }
    assert.match(rig.warnings.join("\n"), logged, `${call}`);
  }
});

test("entity: what onStop changed after a delete was reported as a callback's loss", async () => {
  class Leaving extends Box {
    async onStop() {
      this.add("before"), await pause(10), this.add("after");
      void pause(5_000).then(() => this.add("late"));
    }
  }
  await using rig = await Rig.start(1, {}, Leaving);
  await rig.run(rig.at("a").add(1));
  await rig.run(rig.at("a").$delete());
  await rig.cluster.advance(3_000);
  assert.deepEqual(rig.warnings, []);
  await rig.cluster.advance(3_000);
  assert.match(rig.warnings.join(), /^the state was changed after its instance had ended/);
});

test("entity: a late change went unreported if its part was collected before a comparison", async () => {
  const keep = (self: Box) => {
    const { items } = self.state;
    void pause(2_500).then(() => void (items[0] = "late"));
  };
  const ways: Record<string, (rig: Rig) => Promise<unknown>> = {
    "its instance had ended": (rig) => rig.run(rig.at("a").run(code(keep))),
    "a failed call had replaced it": (rig) =>
      assert.rejects(rig.run(rig.at("a").run(code((self) => (keep(self), self.add(1), fail()))))),
    "a stream": (rig) => readOnce(rig, keep),
  };
  for (const [words, begin] of Object.entries(ways)) {
    await using rig = await Rig.start(1, { idleMs: 100 });
    const began = rig.cluster.now();
    await begin(rig);
    await rig.cluster.advance(2_000);
    await collectAll();
    await rig.cluster.advance(began + 2_700 - rig.cluster.now()); // past the change, before a tick
    await collectAll();
    await rig.cluster.advance(2_000);
    assert.match(rig.warnings.join(), new RegExp(words));
  }
});

test("entity: a late change went unreported among many sleeps, or just before a shutdown", async () => {
  await using rig = await Rig.start(1, { idleMs: 100 });
  await rig.run(Promise.all(zeros(1_100).map((_, key) => rig.at(`${key}`).items())));
  let kept: unknown[] = [];
  await rig.run(rig.at("last").run(code((self) => void (kept = self.state.items))));
  await rig.cluster.advance(200);
  kept.push("late");
  await rig.cluster.stop(0);
  assert.match(rig.warnings.join(), /^the state was changed after its instance had ended/);
});

test("entity: a change through a kept part during the last write was not reported", async () => {
  let kept: unknown[] = [];
  await using rig = await Rig.start(1, { idleMs: 100 });
  await rig.run(rig.at("a").run(code((self) => void (kept = self.state.items))));
  kept.push("stored at sleep");
  rig.beforeStore = () => kept.push("late");
  await rig.cluster.advance(2_000);
  assert.match(rig.warnings.join(), /^the state was changed after its instance had ended/);
});

test("entity: a replaced state is let go when no callback can change it, or above the bound", async () => {
  await using rig = await Rig.start(1, { idleMs: 100 });
  const parts: WeakRef<object>[] = [];
  const note = (self: Box) => void parts.push(new WeakRef(self.state.items));
  await rig.run(rig.at("sleeps").run(code(note)));
  await readOnce(rig, note);
  await rig.cluster.advance(2_000);

  const bounded = new KeptParts(1_500);
  for (const isOldest of [true, false]) {
    const value = {};
    if (isOldest) parts.push(new WeakRef(value));
    bounded.add(new KeptState({ value, snapshot: new Snapshot(value) }, 0, fail), bounded);
  }
  await eventually(async () => (await collectAll(), parts.every((part) => !part.deref())));
  bounded.close();
});

test("entity: a change in a read-only method was not logged if a library swallowed its error", async () => {
  type Items = Record<string, unknown>[];
  const changes: readonly ((items: Items) => unknown)[] = [
    (items) => items[0]!.added = 1,
    (items) => delete items[0]!.text,
    (items) => items[1] = {},
    (items) => (items[0]!.bytes as Uint8Array)[0] = 1,
  ];
  const item = () => ({ text: "a", bytes: Uint8Array.of(0) });
  for (const change of changes) {
    await using rig = await startBooks(1);
    const book = bookAt(rig, "a");
    const swallowed = (self: Book) => {
      try {
        change(self.state.items as Items);
      } catch { /* as a library does */ }
    };
    await rig.run(book.proxy.add(item()));
    for (const call of [swallowed, (self: Book) => pause(10).then(() => swallowed(self))]) {
      assert.deepEqual(await rig.run(book.look((self) => self.items())), [item()]);
      await assert.rejects(rig.run(book.look(call)), REFUSED, `${change}`);
    }
    assert.match(rig.warnings.join(), TRIED);
  }
});

test("entity: a reader's change did not fail it, and other readers saw it", async () => {
  type Items = Record<string, unknown>[];
  const changes: readonly ((items: Items) => unknown)[] = [
    (items) => items.at(-1)!.added ??= [],
    (items) => delete items.at(-1)!.text,
    (items) => items[0]!.text = "b",
    (items) => (items[0]!.tags as Set<number>).add(1),
    (items) => items[1] = {},
    (items) => items.length = 0,
  ];
  const made = () =>
    zeros(300).map(() => ({ text: "a", tags: new Set(), bytes: Uint8Array.of(0) }));
  const itemsOf = (self: Book) => self.state.items[0] as Items;
  // After a large state, the class has no time left for copies, so its readers share one.
  for (const isShared of [false, true]) {
    await using rig = await startBooks(1);
    const [book, large] = [bookAt(rig, "a"), bookAt(rig, "large")];
    await rig.run(book.proxy.add(made()));
    await rig.run(large.proxy.add(isShared ? "a".repeat(4_000_000) : ""));
    await rig.run(large.look((self) => self.state.items.length));
    rig.warnings.length = 0;
    const innocent = async (self: Book) => {
      const items = itemsOf(self);
      return await pause(20).then(() => [items.length, items[0], items[1], items.at(-1)]);
    };
    const [item] = made();
    for (const change of changes) {
      const culprit = (self: Book) => pause(10).then(() => void change(itemsOf(self)));
      const stream = book.stream(culprit);
      const [seen] = await rig.run(Promise.all([
        book.look(innocent),
        assert.rejects(book.look((self) => void change(itemsOf(self))), REFUSED, `${change}`),
        assert.rejects(book.look(culprit), REFUSED, `${change}`),
        assert.rejects(stream.next(), REFUSED, `${change}`),
      ]));
      assert.deepEqual(seen, [300, item, item, item], `${change}`);
      await rig.cluster.advance(1_000);
    }
    const bytesOf = (self: Book) => itemsOf(self)[0]!.bytes as Uint8Array;
    const filled = book.look((self) => void bytesOf(self).fill(1));
    await rig.run(isShared ? filled : assert.rejects(filled, REFUSED)); // bytes cannot be frozen
    assert.equal(await rig.run(book.look((self) => bytesOf(self)[0])), 0);
    assert.match(rig.warnings.join(), TRIED);
  }
});
