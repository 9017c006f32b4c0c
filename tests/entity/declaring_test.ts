/** Classes that are declared again, and the names that they are declared with. */

import assert from "node:assert/strict";
import { test } from "../harness.ts";
import { Box, code, KEYS, pause, Rig } from "./rig.ts";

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
