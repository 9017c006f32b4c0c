/** Classes whose data would not come back after a sleep are refused or get a warning. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { code, Rig } from "./rig.ts";

test("entity: a subclass of Array, Map or Set with a method of its own fails the call", async () => {
  await using rig = await Rig.start(1);
  for (const base of [Array, Map, Set] as (new () => object)[]) {
    class Sorted extends base {
      first() {}
    }
    const adding = code((self) => self.add(new Sorted()));
    await assert.rejects(rig.run(rig.at("a").run(adding)), /Sorted.* would lose its "first"/);
  }
  assert.deepEqual([await rig.run(rig.at("a").items()), rig.warnings], [[], []]);
});

test("entity: warns when a collection is renamed", async () => {
  await using rig = await Rig.start(1);
  const declare = (...names: string[]) =>
    rig.declare(
      class {
        constructor() {
          for (const name of names) Reflect.set(this, name, pul.storedList());
        }
        push(name: string) {
          return Reflect.get(this, name) && (Reflect.get(this, name) as unknown[]).push(1);
        }
      },
    ).at("a");
  for (const names of [["old"], ["old", "added"], []]) await rig.run(declare(...names).push("old"));
  assert.deepEqual(rig.warnings, []);
  await rig.run(declare("new").push("new"));
  assert.match(rig.warnings.join(), /^a stored collection has no field any more/);
});
