/** Classes that are declared again, and the names that they are declared with. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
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

/** Evaluates a class as it is written here, which no transpiler has seen. */
const evaluated = (text: string) => new Function("e", `return ${text}`)(Box) as typeof Box;
const ASKS_FOR_NAME = { name: "TypeError", message: /set the option "name"/ };

test("entity: a second class with the same minified name is refused on every backend", async () => {
  for (const backend of ["memory", "sqlite", "nats", "postgres"] as const) {
    await using _cart = pul.entity(evaluated("class f{cart(){}}"), { backend });
    assert.throws(() => pul.entity(evaluated("class f{user(){}}"), { backend }), ASKS_FOR_NAME);
    await using _user = pul.entity(evaluated("class f{user(){}}"), { backend, name: "User" });
  }
});

test("entity: two classes that a minifier has made equal are refused too", async () => {
  await using _likes = pul.entity(evaluated("class f extends e{}"));
  assert.throws(() => pul.entity(evaluated("class f extends e{}")), ASKS_FOR_NAME);
});

test("entity: two anonymous default exports do not share the name that both get", async () => {
  await using _cart = pul.entity(evaluated("{ default: class { cart() {} } }.default"));
  const user = evaluated("{ default: class { user() {} } }.default");
  assert.throws(() => pul.entity(user), ASKS_FOR_NAME);
});

test("entity: the same class with a short name, and any class with a given name, is a reload", async () => {
  const minified = evaluated("class f{}");
  await using declared = new AsyncDisposableStack();
  for (const method of ["first", "second"]) {
    declared.use(pul.entity(minified));
    declared.use(pul.entity(evaluated("class Db extends e {}")));
    declared.use(pul.entity(evaluated(`class g{${method}(){}}`), { name: "g" }));
    declared.use(pul.entity(evaluated(`class Cart{${method}(){}}`)));
  }
  assert.throws(() => pul.entity(evaluated("class Db {}")), ASKS_FOR_NAME);
});

test("entity: a minified name belongs to its class only in the systems that host it", async () => {
  await using one = await pul.actorSystem();
  await using two = await pul.actorSystem();
  const declare = (options = {}) => pul.entity(evaluated("class f extends e{}"), options);
  const First = declare({ system: one });
  await First.at("a").add("tea");
  declare({ system: two });
  assert.throws(() => declare({ system: one }), ASKS_FOR_NAME);
  assert.throws(declare, ASKS_FOR_NAME);
  assert.deepEqual(await First.at("a").items(), ["tea"]);
  await Promise.all([one.shutdown(), two.shutdown()]);
  await using _free = declare();
});

test("entity: a class whose name a bundler has removed or made invalid asks for a name", () => {
  for (const text of ["class{}", "class ${}", "class Cart$1{}"]) {
    assert.throws(() => pul.entity(evaluated(text)), ASKS_FOR_NAME);
  }
});
