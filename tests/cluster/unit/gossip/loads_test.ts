/** When a node announces its load, and which announcements count. */

import assert from "node:assert/strict";
import * as fc from "../../../tools/properties.ts";
import { type Load, Loads, readLoad } from "../../../../lib/actors/cluster/gossip/loads.ts";
import { test } from "../../../harness.ts";
import { id } from "../fixtures.ts";

const load = (n: number, seq: number, actors = seq): Load => ({ nodeId: id(n), seq, actors });

test("Loads announces a change by a quarter, and by 4 actors at least", () => {
  const loads = new Loads(id(1));
  assert.equal(loads.updateOwn(3), undefined);
  assert.deepEqual(loads.updateOwn(4), load(1, 1, 4));
  assert.equal(loads.updateOwn(7), undefined);
  assert.deepEqual(loads.updateOwn(100), load(1, 2, 100));
  assert.equal(loads.updateOwn(124), undefined);
  assert.equal(loads.updateOwn(76), undefined);
  assert.deepEqual(loads.updateOwn(75), load(1, 3, 75), "also if it is lower");
  assert.deepEqual(loads.get(id(1)), load(1, 3, 75));
});

test("Loads announces a growing number of actors a few times for each doubling", () => {
  const loads = new Loads(id(1));
  let announced = 0;
  for (let actors = 0; actors <= 10_000; actors++) {
    if (loads.updateOwn(actors) !== undefined) announced++;
  }
  assert.ok(announced < 40, `${announced} times`);
});

test("Loads keeps the latest announcement of each node, and accepts none about this node", () => {
  const loads = new Loads(id(1));
  assert.equal(loads.merge(load(2, 2)), true);
  assert.equal(loads.merge(load(2, 1)), false);
  assert.equal(loads.merge(load(2, 2)), false);
  assert.equal(loads.merge(load(1, 99)), false);
  assert.equal(loads.get(id(1)), undefined);
  loads.forget(id(2));
  assert.equal(loads.get(id(2)), undefined);
});

test("readLoad checks each field and never throws (property)", async () => {
  assert.deepEqual(readLoad({ ...load(2, 1), later: 1 }), load(2, 1));
  for (const bad of [{ nodeId: 1 }, { seq: 0 }, { seq: 1.5 }, { actors: -1 }, { actors: "2" }]) {
    assert.equal(readLoad({ ...load(2, 1), ...bad }), undefined);
  }
  await fc.assert(fc.property(fc.anything(), (value) => void readLoad(value)));
});
