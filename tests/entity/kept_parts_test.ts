/** Changes that pass no accessor: whose they are, and that none is lost without a word. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { Snapshot } from "../../lib/entity/instance/change_check.ts";
import { KeptParts, KeptState } from "../../lib/entity/instance/kept_parts.ts";
import { eventually, test } from "../harness.ts";
import { collect } from "../leak/collector.ts";
import { type Book, bookAt, startBooks } from "./book.ts";
import { type Box, code, pause, Rig } from "./rig.ts";

const REFUSED = /in a stream or a read-only method: call a method/;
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
  await using rig = await Rig.start(1);
  for (const [index, call] of FAILING.entries()) {
    for (const isLate of [false, true]) {
      const box = rig.at(`${index} ${isLate}`);
      await rig.run(box.run(code(({ state: { items } }) => {
        if (isLate) void pause(50).then(() => items.push("late"));
      })));
      await assert.rejects(rig.run(box.run(code((self) => call(self).then(fail)))));
      await rig.cluster.advance(2_000);
      const logged = rig.warnings.splice(0).join();
      assert.match(logged, isLate ? /^a failed call has undone a change through/ : /^$/, `${call}`);
    }
    await rig.cluster.advance(60_000); // until the warning may come again
  }
});

test("entity: a rollback of a state that is too large to follow warns once for its class", async () => {
  await using rig = await Rig.start(1);
  for (const key of ["a", "b"]) {
    await rig.run(rig.at(key).add(zeros(10_000)));
    await assert.rejects(rig.run(rig.at(key).run(code((self) => FAILING[0]!(self).then(fail)))));
    await rig.cluster.advance(61_000);
  }
  assert.match(rig.warnings.join("\n"), /^a failed call has undone changes of a large state.*$/);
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

test("entity: a reader failed for what another one had changed right after its read", async () => {
  for (const size of [0, 10_000]) {
    await using rig = await startBooks(1);
    const book = bookAt(rig, "a");
    await rig.run(book.proxy.add(zeros(size)));
    const first = book.stream(() => {}); // only a stream without others has a large state to itself
    await rig.run(first.next());
    // In the second round even a large state is not shared, so that the culprit fails too.
    for (const isFound of [size === 0, true]) {
      let kept: unknown[] = [];
      const culprit = book.stream((self) => void (kept = self.state.items));
      await rig.run(culprit.next());
      const read = async (self: Book) => {
        const { length } = self.state.items;
        await Promise.resolve().then(() => kept[1] = "changed"); // stands for the culprit's callback
        return length;
      };
      const innocent = book.stream(read);
      assert.equal((await rig.run(innocent.next())).value, 1);
      await rig.run(innocent.return!());
      await rig.cluster.advance(2_000);
      const next = rig.run(culprit.next().then(() => culprit.next()));
      await (isFound ? assert.rejects(next, REFUSED) : next);
      await rig.run(culprit.return!());
    }
    await rig.run(first.return!());
    assert.match(rig.warnings.join(), TRIED);
  }
});
