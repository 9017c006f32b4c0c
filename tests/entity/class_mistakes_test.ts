/** Classes whose data would not come back after a sleep get a warning, and others get none. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";
import { Box, code, Rig } from "./rig.ts";

test("entity: warns when the state has a subclass of Array, Map or Set", async () => {
  await using rig = await Rig.start(1);
  rig.declare(Box);
  await rig.run(rig.at("a").run(code((self) => self.add([[], new Map(), new Set(), new Date(0)]))));
  assert.deepEqual(rig.warnings, []);
  for (const base of [Array, Map, Set] as (new () => object)[]) {
    await rig.run(rig.at(base.name).run(code((self) => self.add(new (class extends base {})()))));
    await rig.cluster.advance(61_000);
    await rig.run(rig.at(base.name).add(1));
    assert.match(rig.warnings.splice(0).join("\n"), /^a subclass of Array, Map or Set.*$/);
    rig.declare(class extends Box {});
  }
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
