/** A `metadata` with parameters is a hook as well as a method. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";

class Described {
  readonly #describe: () => unknown;
  constructor(describe: () => unknown) {
    this.#describe = describe;
  }
  metadata(id?: string): unknown {
    return id ?? this.#describe();
  }
}

/** What the method does without arguments, and what the registry shows. */
const RESULTS: readonly (readonly [() => unknown, object])[] = [
  [() => ({ model: "small" }), { model: "small" }],
  [() => Promise.resolve({ model: "small" }), { model: "small" }],
  [() => assert.fail("no id"), {}],
  [() => Promise.reject(new Error("no id")), {}],
  [() => ({ pages: 1 }), {}],
  [() => ["a"], {}],
  [() => ({ text: "x".repeat(257) }), {}],
];

test("metadata with an optional parameter reaches the registry, and never fails a spawn", async () => {
  for (const [describe, expected] of RESULTS) {
    await using system = await pul.init();
    const spawned = await system.spawnClass(Described, { name: "spawned", args: [describe] });
    pul.mount(new Described(describe), { name: "mounted" });
    await system.resolve("mounted", { timeoutMs: 5_000 });
    const shown = (await system.allNamedActors()).map(({ instances }) => instances[0]?.metadata);
    assert.deepEqual(shown, [expected, expected]);
    assert.equal(await spawned.$any().metadata("a"), "a");
  }
});
