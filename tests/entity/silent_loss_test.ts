/** New fields, late callbacks, changes in streams, and classes that are declared again. */

import assert from "node:assert/strict";
import { inspect } from "node:util";
import * as pul from "../../mod.ts";
import { Snapshot } from "../../lib/entity/instance/change_check.ts";
import { KeptParts, KeptState } from "../../lib/entity/instance/kept_parts.ts";
import { RecordCodec } from "../../lib/entity/storage/record_codec.ts";
import { hostOf } from "../../lib/system/services/service_host.ts";
import { test } from "../harness.ts";
import { collect } from "../leak/collector.ts";
import { bookAt, startBooks } from "./book.ts";
import { Box, code, KEYS, pause, Rig } from "./rig.ts";

type Fields = Record<string, unknown>;

function classWith(initial: () => Fields | undefined) {
  return class {
    state = initial();
    read() {
      return this.state;
    }
    change(added: Fields, deleted = "") {
      delete Object.assign(this.state!, added)[deleted];
    }
    async remind() {
      await pul.context().schedule("t", { afterMs: 1e9 }).read();
    }
  };
}

test("entity: a new field has its initial value for old keys, and a deleted one stays deleted", async () => {
  await using rig = await Rig.start(0);
  await rig.cluster.add();
  const version = (initial: Fields, options = {}) =>
    rig.declare(classWith(() => ({ ...initial })), options).at("a");
  const read = (initial: Fields, options = {}) => rig.run(version(initial, options).read());
  await rig.run(version({ a: 0, gone: 0 }).change({ a: 1, own: 1 }, "gone"));
  assert.deepEqual(await read({ a: 0, gone: 0, own: 0, b: 2 }), { a: 1, own: 1, b: 2 });
  assert.deepEqual(await read({ b: "stored at once" }), { a: 1, own: 1, b: 2 });
  await rig.run(version({ b: 0 }).change({}, "b"));
  await rig.run(version({ a: 0 }).change({ a: 2 })); // a rollback
  assert.deepEqual(await read({ a: 0, b: 0, gone: 0 }), { a: 2, own: 1 });
  const migrate = (old: Fields) => ({ renamed: old.a, saw: Object.keys(old) });
  assert.deepEqual(await read({ a: 0, renamed: 0, c: 3 }, { version: 2, migrate }), {
    renamed: 2,
    saw: ["a", "own"],
    c: 3,
  });
  assert.deepEqual(rig.warnings, []);
});

test("entity: $changes shows a new field, also of a class that had no state", async () => {
  await using rig = await Rig.start(1);
  await rig.run(rig.declare(classWith(() => undefined)).at("a").remind());
  for (const initial of [{ a: 1 }, { a: 1, b: 2 }]) {
    const changes = rig.declare(classWith(() => ({ ...initial }))).at("a").$changes();
    assert.deepEqual((await rig.run(changes.next())).value, initial);
    await rig.run(changes.return!());
  }
});

test("entity: a state of the second release stays as it is, with one warning", async () => {
  await using rig = await Rig.start(1);
  const codec = new RecordCodec(hostOf(rig.cluster.at(0).system).refs);
  const record = codec.toRecord({ version: 1, state: codec.encode({ a: 1 }), timers: [] });
  for (const key of ['"a"', '"b"']) rig.records.store(key, record, 0);
  const Users = rig.declare(classWith(() => ({ a: 0, b: 0 })));
  for (const key of ["a", "b"]) {
    assert.deepEqual(await rig.run(Users.at(key).read()), { a: 1 });
    await rig.cluster.advance(61_000);
  }
  assert.match(rig.warnings.join("\n"), /^.*lacks fields.*"migrate"$/);
  await rig.run(Users.at("a").change({ a: 2 }));
  const Later = rig.declare(classWith(() => ({ a: 0, b: 0, c: 3 })));
  assert.deepEqual(await rig.run(Later.at("a").read()), { a: 2, c: 3 });
});

function fail(): never {
  throw new Error("failed");
}

/** The argument for `run` that begins a callback and returns. */
function later(ms: number, callback: (self: Box, items: unknown[]) => unknown): number {
  return code((self) => {
    const { items } = self.state;
    void pause(ms).then(() => callback(self, items));
  });
}

test("entity: a change by a late callback is stored, and no later call undoes it", async () => {
  await using rig = await Rig.start(1, { idleMs: 500 });
  const stateOf = async (key: string) => (await rig.inspect(key))?.state;
  await rig.run(rig.at("push").run(later(50, (self) => self.add(1))));
  await rig.run(rig.at("assign").run(later(50, (self) => self.state = { items: [1] })));
  await rig.run(rig.at("kept part").run(later(50, (_, items) => items.push(1))));
  await rig.run(
    rig.at("throw").run(later(50, (self) => {
      self.add(1);
      rig.at("throw").run(code(fail)).catch(() => {});
    })),
  );
  await rig.cluster.advance(60);
  for (const key of ["push", "assign", "throw"]) {
    assert.deepEqual(await stateOf(key), { items: [1] });
  }
  await rig.cluster.advance(500);
  assert.deepEqual([await stateOf("kept part"), rig.warnings], [{ items: [1] }, []]);
});

test("entity: a change by a late callback that cannot be stored is reported", async () => {
  const failing = code(() => pause(100).then(fail));
  const cases = [
    [later(1_000, (self) => self.add(1)), undefined, /^the state was changed after .* lost/],
    [later(1_000, (_, items) => items.push(1)), undefined, /^the state was changed after .* lost/],
    [later(50, (self) => self.add(() => {})), undefined, /^a callback's change .* undone$/],
    [later(50, (self) => self.add(1)), failing, /^a failed call has undone what other code/],
    [later(1_000, (self) => self.items()), undefined, /^$/],
  ] as const;
  for (const [first, second, warning] of cases) {
    await using rig = await Rig.start(1, { idleMs: 500 });
    await rig.run(rig.at("a").run(first));
    if (second !== undefined) await assert.rejects(rig.run(rig.at("a").run(second)));
    await rig.cluster.advance(2_000);
    assert.match(rig.warnings.join(), warning);
    assert.deepEqual(await rig.run(rig.at("a").items()), []);
  }
});

test("entity: a change through a kept part is reported once, however long the entity has slept", async () => {
  await using rig = await Rig.start(1, { idleMs: 500 });
  const kept: { text: string }[] = [];
  await rig.run(Promise.all(KEYS.map((key) => rig.at(key).add({ text: "" }))));
  await rig.run(rig.at(KEYS[0]!).run(code((self) => kept.push(self.state.items[0] as never))));
  await rig.cluster.advance(120_000);
  collect();
  assert.deepEqual(rig.warnings, []);
  kept[0]!.text = "late";
  await rig.cluster.advance(120_000);
  assert.match(rig.warnings.join("\n"), /^the state was changed after .* lost.*$/);
});

test("entity: a failing call undid a change through a kept part without a word", async () => {
  const push = (_: Box, items: unknown[]) => items.push("late");
  const failing = (ms: number, change: (self: Box) => unknown) =>
    code((self) => (change(self), ms === 0 ? fail() : pause(ms).then(fail)));
  const add = (self: Box) => self.add("undone");
  // When the failing call begins, the call, and what is stored or logged for a change at 50 ms.
  const cases = [
    [60, failing(0, () => {}), /^late$/],
    [60, failing(100, add), /^late$/],
    [10, failing(100, () => {}), /^warn a failed call has undone/],
    [10, failing(100, add), /^warn a failed call has undone/],
    [10, failing(0, add), /^warn the state was changed after a failed call .* lost/],
  ] as const;
  for (const size of [0, 1_000]) {
    for (const [startMs, call, outcome] of cases) {
      const logs: string[] = [];
      const log = (level: string) => (message: string, fields?: pul.LogFields) =>
        fields?.entity && logs.push(`${level} ${message}`);
      const logger = { ...pul.silentLogger, info: log("info"), warn: log("warn") };
      await using rig = await Rig.start(1, {}, Box, { logger });
      await rig.run(rig.at("a").add(Array.from({ length: size }, () => 0)));
      await rig.run(rig.at("a").run(later(50, push)));
      await rig.cluster.advance(startMs);
      await assert.rejects(rig.run(rig.at("a").run(call)));
      await rig.cluster.advance(2_000);
      const [, ...stored] = await rig.run(rig.at("a").items());
      assert.match([...stored, ...logs].join("\n"), outcome);
    }
  }
});

test("entity: calls in a row do not compare a large state twice, and still report a loss", async () => {
  await using rig = await Rig.start(1);
  let kept: unknown[] = [];
  await rig.run(rig.at("a").add(Array.from({ length: 100_000 }, () => 0)));
  await rig.run(rig.at("a").run(code((self) => void (kept = self.state.items))));
  await rig.run(rig.at("a").run(code(() => {})));
  kept.push("late");
  await assert.rejects(rig.run(rig.at("a").run(code(fail))));
  assert.match(rig.warnings.join(), /^a failed call has undone/);
});

test("entity: an assignment to the field of a collection fails, and loses no later item", async () => {
  await using rig = await startBooks(1);
  const book = bookAt(rig, "a");
  await assert.rejects(rig.run(book.run((self) => self.pages = [] as never)), /deleteBefore/);
  await assert.rejects(rig.run(book.run((self) => self.notes = new Map() as never)), /clear/);
  await rig.run(book.run((self) => self.pages.push(1)));
  await rig.cluster.advance(61_000);
  assert.deepEqual(await rig.run(book.look((self) => self.pages.slice())), [1]);
});

test("entity: each change in a stream says what to do, and is logged even if it is swallowed", async () => {
  await using rig = await Rig.start(1);
  await rig.run(rig.at("a").add({ text: "", tags: new Set() }));
  for (const length of [300, 300]) {
    await rig.run(rig.at("a").add(Array.from({ length }, () => ({ at: new Date(0) }))));
  }
  const last = (self: Box, index: number) => (self.state.items[index] as { at: Date }[]).at(-1)!;
  const first = (self: Box) => self.state.items[0] as { text?: string; tags: Set<number> };
  const swallowable: readonly ((self: Box) => unknown)[] = [
    (self) => self.state = { items: [] },
    (self) => self.state.items = [],
    (self) => self.state.items.push(1),
    (self) => self.state.items.sort(),
    (self) => first(self).text += "a",
    (self) => first(self).tags.add(1),
    (self) => last(self, 1).at = new Date(1),
    (self) => last(self, 2).at.setTime(1),
  ];
  const others: typeof swallowable = [
    (self) => self.state.items[0] = 1,
    (self) => self.state.items[3] = 1,
    (self) => (self.state.items[1] as { at: Date }[])[0]!.at = new Date(1),
    (self) => self.state.items.length = 0,
    (self) => delete first(self).text,
    (self) => Object.assign(self.state, { added: 1 }),
    (self) => Array.prototype.reverse.call(self.state.items),
  ];
  for (const change of [...swallowable, ...others]) {
    const stream = rig.at("a").stream(code(change));
    await assert.rejects(rig.run(stream.next()), /in a stream .*: call a method/, `${change}`);
  }
  for (const [index, change] of swallowable.entries()) {
    await rig.cluster.advance(61_000);
    const stream = rig.at("a").stream(code((self) => assert.throws(() => change(self))));
    await rig.run(stream.next().then(() => stream.return!()));
    assert.equal(rig.warnings.length, index + 2, `${change}`);
  }
});

test("entity: a new or deleted property, an index or an early item changed in a stream was not logged", async () => {
  type Items = Record<string, unknown>[];
  const changes: readonly ((items: Items) => unknown)[] = [
    (items) => items.at(-1)!.added = 1,
    (items) => delete items.at(-1)!.text,
    (items) => items[299] = {},
    (items) => items[300] = {},
    (items) => items[0]!.text = "b",
    (items) => (items.at(-1)!.bytes as Uint8Array)[0] = 1,
  ];
  const made = () => Array.from({ length: 300 }, () => ({ text: "a", bytes: Uint8Array.of(0) }));
  class Talker extends Box {
    /** Changes the state in a callback of a library that swallows errors. */
    async *talk(change: number, ms: number, how: string) {
      const read = () => this.state.items[0] as Items;
      const kept = read();
      void pause(ms).then(() => changes[change]!(how === "kept" ? kept : read())).catch(() => {});
      await pause(100);
      yield "first";
      await pause(100);
    }
  }
  await using rig = await Rig.start(1);
  const talker = rig.declare(Talker).at("a");
  await rig.run(talker.add(made()));
  const times = [[50, "read"], [300, "kept"], [150, "kept"], [300, "read"]] as const;
  for (const change of changes.keys()) {
    for (const [ms, how] of change % 2 === 0 ? times.slice(0, 2) : times.slice(2)) {
      const talked = rig.run(Array.fromAsync(talker.talk(change, ms, how)));
      await (ms < 200 ? assert.rejects(talked, /in a stream .*: call a method/) : talked);
      await rig.cluster.advance(2_000);
      assert.match(rig.warnings.splice(0).join(), /^a stream .* the state$/, `${change} ${ms}`);
      const other = talker.stream(code((self) => assert.deepEqual(self.state.items, [made()])));
      await rig.run(other.next().then(() => other.return!()));
      await rig.cluster.advance(60_000); // until the warning may come again
    }
  }
});

test("entity: a stream that changes the state neither fails another one nor shows it the change", async () => {
  await using rig = await Rig.start(1);
  const other = rig.at("a").stream(code((self) => self.state.items.length));
  await rig.run(other.next());
  await assert.rejects(rig.run(rig.at("a").stream(code((self) => self.state.items[0] = 1)).next()));
  assert.deepEqual(await rig.run(other.next()), { done: false, value: 0 });
  await rig.run(other.return!());
});

test("entity: a stream failed for what another one had changed through a kept part", async () => {
  for (const size of [0, 100_000]) {
    await using rig = await Rig.start(1);
    await rig.run(rig.at("a").add(Array.from({ length: size }, () => 0)));
    let kept: unknown[] = [];
    const culprit = rig.at("a").stream(code((self) => void (kept = self.state.items)));
    const other = rig.at("a").stream(code((self) => self.state.items.length));
    for (const stream of [culprit, other]) await rig.run(stream.next());
    kept[1] = "changed";
    await rig.run(other.next());
    await rig.cluster.advance(2_000);
    await rig.run(other.next());
    assert.match(rig.warnings.join(), /^a stream .* the state$/);
    for (const stream of [culprit, other]) await rig.run(stream.return!());
  }
});

test("entity: a large state that was kept was compared in each second", () => {
  const parts = new KeptParts(Infinity);
  let checks = 0;
  const value = {
    get field() {
      return void checks++;
    },
  };
  parts.add(new KeptState({ value, snapshot: new Snapshot(value) }, 10 * 524_288, fail), parts);
  checks = 0;
  for (let tick = 0; tick < 100; tick++) parts.tick();
  assert.equal(checks, 10);
});

test("entity: the state in a stream can be cloned, compared and printed", async () => {
  await using rig = await Rig.start(1);
  const plain = { items: [{ text: "hi" }] };
  await rig.run(rig.at("a").add(plain.items[0]));
  await rig.run(
    rig.at("a").stream(code(({ state }) => {
      for (const seen of [structuredClone(state), state]) assert.deepEqual(seen, plain);
      assert.equal(inspect(state), inspect(plain));
    })).next(),
  );
});

test("entity: declaring a class again keeps the state, and the next call runs the new code", async () => {
  const classOf = (answer: string) =>
    class extends Box {
      override items() {
        return [answer, ...this.state.items];
      }
    };
  const memory = { backend: "memory" };
  const upgraded = { version: 2, migrate: (old: unknown) => old };
  const cases = [[1, memory, {}], [2, memory, {}], [1, memory, upgraded], [2, {}, {}]] as const;
  for (const [nodes, options, changed] of cases) {
    await using rig = await Rig.start(0);
    for (let index = 0; index < nodes; index++) await rig.cluster.add();
    const declare = (answer: string, more = {}) =>
      rig.cluster.nodes.map((_, n) => rig.declare(classOf(answer), { ...options, ...more }, n));
    const [Old] = declare("old");
    await rig.cluster.advance(2_000);
    await rig.run(Promise.all(KEYS.map((key) => Old!.at(key).add(key))));
    const running = Old!.at("busy").run(code((self) => pause(500).then(() => self.add("busy"))));
    await rig.cluster.advance(100);
    const [New] = declare("new", changed);
    for (const key of [...KEYS, "busy"]) {
      assert.deepEqual(await rig.run(New!.at(key).items()), ["new", key]);
    }
    await rig.run(Promise.all([running, Old![Symbol.asyncDispose]()]));
    assert.deepEqual(await rig.run(Old!.at("unused").items()), ["new"]);
  }
});

test("entity: a stored class whose name looks minified asks for a name", async () => {
  await using rig = await Rig.start(1);
  const isWarned = (className: string, options = {}) => {
    const cls = Object.defineProperty(class extends Box {}, "name", { value: className });
    rig.declare(cls, { name: undefined, ...options });
    return rig.warnings.splice(0).some((warning) => /minified.*"name"/.test(warning));
  };
  const names = ["e", "Zt", "aB3", "_Room", "Job", "API", "Room"];
  assert.deepEqual(names.filter((name) => isWarned(name)), names.slice(0, 4));
  assert.ok(!isWarned("f", { name: "f" }) && !isWarned("g", { backend: "memory" }));
});

test("entity: the timeline of a simulation shows how its state changes", async () => {
  await using rig = await Rig.start(1, {}, Box, { trace: true });
  await rig.run(rig.at("a").add(7));
  assert.match(rig.cluster.timeline(), /state \{items: \[\]\} → \{items: \[7\]\}/);
});
