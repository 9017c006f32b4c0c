/** How the names of all nodes are merged, and how many are kept. */

import assert from "node:assert/strict";
import * as fc from "../../../tools/properties.ts";
import {
  readEntry,
  type Registration,
  Registry,
} from "../../../../lib/actors/cluster/gossip/registry.ts";
import type { RegistryEntry } from "../../../../lib/actors/cluster/gossip/owned_names.ts";
import { test } from "../../../harness.ts";
import { entry, id } from "../fixtures.ts";

const MANY = 1_000;
const OWNERS = [1, 2, 3, 4];

const named = (n: number): Registration => ({ path: `actors/own${n}`, actorId: id(n) });

const sizeOf = (registry: Registry) =>
  [...registry.owners()].reduce((sum, owner) => sum + registry.of(owner)!.size, 0);

function liveOf(registry: Registry): readonly RegistryEntry[] {
  return [...registry.owners()].flatMap((owner) => [...registry.of(owner)!.entries()])
    .filter(({ state }) => state === "live")
    .sort((a, b) => `${a.nodeId} ${a.path}` < `${b.nodeId} ${b.path}` ? -1 : 1);
}

/** Entries of few owners with few paths; one version always has the same content. */
const ENTRIES = fc.array(
  fc.record({ owner: fc.constantFrom(2, 3, 4), version: fc.integer({ min: 1, max: 9 }) }),
  { maxLength: 25 },
).map((list) =>
  list.map(({ owner, version }) =>
    entry(owner, version, version % 3 === 0 ? "stopped" : "live", `actors/a${version % 2}`)
  )
);

function merged(...lists: readonly RegistryEntry[][]): readonly RegistryEntry[] {
  const registry = new Registry(id(1), MANY);
  for (const one of lists.flat()) registry.merge(one);
  return liveOf(registry);
}

test("Registry merge is commutative, associative and idempotent (property)", async () => {
  await fc.assert(fc.property(ENTRIES, ENTRIES, ENTRIES, (a, b, c) => {
    assert.deepEqual(merged(a, b), merged(b, a));
    assert.deepEqual(merged([...a, ...b], c), merged(a, [...b, ...c]));
    assert.deepEqual(merged(a, a), merged(a));
  }));
});

test("Registry numbers the changes of this node, and reports a stop once", () => {
  const registry = new Registry(id(1), MANY);
  const live = registry.register({ ...named(1), className: "A", metadata: { zone: "b" } });
  assert.deepEqual(live, {
    ...named(1),
    className: "A",
    metadata: { zone: "b" },
    nodeId: id(1),
    version: 1,
    state: "live",
  });
  assert.deepEqual(registry.at("actors/own1"), [live]);
  assert.equal(registry.unregister("actors/own1", id(9)), undefined, "it belongs to another actor");
  const stopped = registry.unregister("actors/own1", id(1));
  assert.deepEqual(stopped, { ...live, version: 2, state: "stopped" });
  assert.equal(registry.unregister("actors/own1", id(1)), undefined);
  assert.deepEqual(registry.at("actors/own1"), []);
});

test("Registry has one entry for each node with the same name", () => {
  const registry = new Registry(id(1), MANY);
  const mine = registry.register({ path: "actors/a", actorId: id(7) });
  const theirs = [2, 3].map((owner) => entry(owner, 1, "live", "actors/a"));
  for (const one of theirs) assert.equal(registry.merge(one), true);
  assert.deepEqual(registry.at("actors/a"), [mine, ...theirs]);
  registry.merge(entry(2, 2, "stopped", "actors/a"));
  assert.deepEqual(registry.at("actors/a"), [mine, theirs[1]]);
});

test("Registry does not let other nodes change the names of this one", () => {
  const registry = new Registry(id(1), MANY);
  const mine = registry.register(named(1));
  assert.equal(registry.merge({ ...mine, version: 99, state: "stopped" }), false);
  assert.deepEqual(registry.compare({ owner: id(1), floor: 99, versions: [] }), []);
  assert.equal(registry.compareHash(id(1), 99, registry.of(id(1))!.hash), true);
  assert.deepEqual(registry.at("actors/own1"), [mine]);
  assert.equal(registry.register(named(2)).version, 2);
  assert.deepEqual(registry.compare({ owner: id(1), floor: 0, versions: [1] }).length, 1);
});

test("Registry keeps nothing of stopped actors of this node", () => {
  const registry = new Registry(id(1), MANY);
  for (let n = 0; n < 10_000; n++) {
    registry.register(named(n));
    registry.unregister(named(n).path, id(n));
    assert.equal(registry.of(id(1))!.size, 0);
  }
  assert.equal(registry.of(id(1))!.floor, 20_000);
});

test("Registry ignores and counts entries above its limit, except those of this node", () => {
  const registry = new Registry(id(1), 3);
  for (let version = 1; version <= 5; version++) registry.merge(entry(2, version));
  assert.equal(liveOf(registry).length, 3);
  assert.deepEqual([registry.takeIgnored(), registry.takeIgnored()], [2, 0]);
  registry.merge(entry(3, 1));
  assert.deepEqual(
    [registry.takeIgnored(), registry.of(id(3))],
    [1, undefined],
    "no empty table is kept",
  );
  for (let n = 0; n < 4; n++) registry.register(named(n));
  assert.equal(liveOf(registry).length, 7);
  assert.equal(registry.merge(entry(2, 6, "live", "actors/a1")), true, "the name is known");
  assert.equal(registry.takeIgnored(), 0);
});

test("Registry: an entry that was ignored is added by a comparison when there is room", () => {
  const registry = new Registry(id(1), 3);
  const owner = new Registry(id(2), MANY);
  for (let n = 0; n < 5; n++) registry.merge(owner.register(named(n)));
  const list = () => owner.of(id(2))!.list();
  registry.compare(list());
  assert.equal(registry.of(id(2))!.floor, 3);
  assert.equal(registry.compareHash(id(2), 5, owner.of(id(2))!.hash), false);
  for (let n = 0; n < 3; n++) registry.merge(owner.unregister(named(n).path, id(n))!);
  const missing = owner.compare(registry.of(id(2))!.list());
  registry.compare(list());
  for (const one of missing) registry.merge(one);
  registry.compare(list());
  assert.deepEqual(liveOf(registry), liveOf(owner));
  assert.equal(registry.of(id(2))!.floor, 8);
});

test("Registry.compare returns missing entries, and stops those that the other side knows as stopped", () => {
  const [one, other] = [new Registry(id(1), MANY), new Registry(id(2), MANY)];
  for (const registry of [one, other]) registry.merge(entry(3, 1));
  one.merge(entry(3, 2, "stopped", "actors/a1"));
  other.merge(entry(3, 3));
  assert.deepEqual(one.compare(other.of(id(3))!.list()), [], "it lacks nothing");
  assert.deepEqual(other.compare(one.of(id(3))!.list()), [entry(3, 3)]);
  assert.deepEqual(other.at("actors/a1"), []);
  assert.equal(other.of(id(3))!.floor, 3);
});

test("Registry.compareHash takes over the floor if the hashes are equal, even without names", () => {
  const registry = new Registry(id(1), MANY);
  assert.equal(registry.compareHash(id(2), 4, 0), true);
  assert.equal(registry.merge(entry(2, 4)), false, "it was stopped");
  assert.equal(registry.compareHash(id(2), 9, 1), false);
  assert.equal(registry.merge(entry(2, 5)), true);
});

test("Registry.purge removes all entries of another node, and none of this one", () => {
  const registry = new Registry(id(1), MANY);
  registry.register(named(1));
  for (const version of [1, 2]) registry.merge(entry(2, version));
  for (const owner of [1, 2]) registry.purge(id(owner));
  assert.deepEqual(liveOf(registry).map(({ nodeId }) => nodeId), [id(1)]);
  assert.deepEqual(registry.at("actors/a1"), []);
});

type Step = { readonly kind: string; readonly owner: number; readonly version: number };

const STEPS: fc.Arbitrary<Step[]> = fc.array(
  fc.record({
    kind: fc.constantFrom("merge", "merge", "stop", "compare", "hash", "own", "disown", "purge"),
    owner: fc.constantFrom(...OWNERS),
    version: fc.integer({ min: 1, max: 12 }),
  }),
  { maxLength: 80 },
);

function apply(registry: Registry, { kind, owner, version }: Step): void {
  const path = `actors/own${version}`;
  switch (kind) {
    case "merge":
      return void registry.merge(entry(owner, version));
    case "stop":
      return void registry.merge(entry(owner, version, "stopped", `actors/a${version - 1}`));
    case "compare":
      return void registry.compare({ owner: id(owner), floor: version, versions: [version] });
    case "hash":
      return void registry.compareHash(id(owner), version, registry.of(id(owner))?.hash ?? 0);
    case "own":
      return void registry.register(named(version));
    case "disown":
      return void registry.unregister(path, id(version));
    case "purge":
      return registry.purge(id(owner));
  }
}

test("Registry counts its entries correctly, and finds exactly the live ones by path (property)", async () => {
  await fc.assert(
    fc.property(STEPS, fc.integer({ min: 1, max: 9 }), (steps, most) => {
      const registry = new Registry(id(1), most);
      for (const step of steps) {
        const before = sizeOf(registry);
        apply(registry, step);
        const isOwn = step.kind === "own" || step.owner === 1;
        if (before >= most && !isOwn) assert.ok(sizeOf(registry) <= before, "full");
      }
      const live = liveOf(registry);
      for (const one of live) assert.ok(registry.at(one.path).includes(one));
      const paths = new Set(live.map(({ path }) => path));
      const listed = [...paths].flatMap((path) => registry.at(path));
      assert.equal(listed.length, live.length);
      // The number of entries that it still accepts shows how many it has counted.
      const room = Math.max(0, most - sizeOf(registry));
      registry.takeIgnored();
      for (let n = 1; n <= room + 2; n++) registry.merge(entry(9, n));
      assert.equal(registry.takeIgnored(), 2);
    }),
    { numRuns: 500 },
  );
});

test("readEntry checks each field and never throws (property)", async () => {
  const good = { ...entry(2, 1), className: "A", metadata: { zone: "b" } };
  assert.deepEqual(readEntry({ ...good, later: true }), good);
  const bad = [{ path: "a" }, { version: 0 }, { version: 1.5 }, { state: "x" }, { actorId: 4 }];
  for (const fields of bad) assert.equal(readEntry({ ...good, ...fields }), undefined);
  const long = "x".repeat(257);
  assert.deepEqual(readEntry({ ...good, className: long, metadata: { long } }), entry(2, 1));
  await fc.assert(fc.property(fc.anything(), (value) => void readEntry(value)));
});

// Otherwise the names of dead nodes could keep those of living ones out for minutes.
test("Registry removes entries of owners that are gone when it is full, and no others", () => {
  const gone = new Set<string>();
  const registry = new Registry(id(1), 6, (owner) => gone.has(owner));
  for (const owner of [2, 3]) {
    for (const version of [1, 2, 3]) registry.merge(entry(owner, version));
  }
  registry.ownerGone(id(2));
  registry.ownerGone(id(3));
  gone.add(id(3)); // 2 is back
  assert.equal(registry.merge(entry(4, 1)), true);
  assert.deepEqual([registry.of(id(2))?.size, registry.of(id(3))], [3, undefined]);
  for (const version of [2, 3]) assert.equal(registry.merge(entry(4, version)), true);
  assert.equal(registry.merge(entry(5, 1)), false, "no other owner is gone");
  assert.deepEqual([sizeOf(registry), registry.takeIgnored()], [6, 1]);
});

test("Registry keeps entries of owners that are gone while there is room", () => {
  const registry = new Registry(id(1), 6, () => true);
  for (const version of [1, 2]) registry.merge(entry(2, version));
  registry.ownerGone(id(2));
  for (const version of [1, 2, 3, 4]) assert.equal(registry.merge(entry(3, version)), true);
  assert.equal(registry.of(id(2))?.size, 2);
});
