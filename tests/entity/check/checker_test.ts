/** The checker finds faults that are planted in a running cluster, and in its history. */

import assert from "node:assert/strict";
import { simulatorTest, test } from "../../harness.ts";
import { underFaults } from "../../simulation/entity_scenarios.ts";
import { runScenario } from "../../simulation/scenario.ts";
import type { Trial } from "../../simulation/trial.ts";
import { type Call, violationsOf } from "./checker.ts";
import type { Tamper } from "./simulated_storage.ts";

const PLANTED: Readonly<Record<string, readonly [promise: RegExp, Tamper]>> = {
  "a write that ignores the revision": [/^no two writers/, ({ store }, records) => ({
    store: (key, record) => store(key, record, records.revision(key)),
  })],
  "an answer that does not wait for its write": [/^the stored state shows/, ({ store }) => ({
    store(key, record, expected) {
      Promise.resolve(store(key, record, expected)).catch(() => {});
      return expected + 1;
    },
  })],
  "a node that trusts what it has written": [/^a call sees all/, ({ load, store }) => {
    const cache = new Map<string, { revision: number; bytes: Uint8Array }>();
    return {
      load: (key) => cache.get(key) ?? load(key),
      async store(key, record, expected) {
        cache.delete(key);
        const revision = await store(key, record, expected);
        if (revision !== undefined) cache.set(key, { ...record, revision });
        return revision;
      },
    };
  }],
  "timers that only awake entities know": [/^every stored timer/, () => ({ due: () => [] })],
};

for (const [fault, [promise, tamper]] of Object.entries(PLANTED)) {
  simulatorTest(`the entity simulation finds ${fault}`, async () => {
    let isFound = false;
    const run = async (trial: Trial) => {
      isFound = (await underFaults(trial, tamper)).some((violation) => promise.test(violation));
    };
    for (let first = 1; first <= 50 && !isFound; first++) {
      await runScenario({ name: "planted fault", promise: fault, run }, { first, seeds: 1 });
    }
    assert.ok(isFound);
  });
}

test("the entity checker finds repeats, missing undos, early messages and overtaking", () => {
  const call = (id: string, more: Partial<Call> = {}): Call => ({
    id,
    caller: 0,
    key: "k",
    method: "append",
    began: 0,
    ended: 1,
    ...more,
  });
  const at = (last: string, length: number) => call(last, { answer: { last, length } });
  const found = (calls: Call[], ...entries: string[]) =>
    violationsOf({ calls, stored: new Map([["k", entries]]) }).join();
  assert.equal(found([at("a", 1), at("b", 2), call("lost")], "a", "b"), "");
  assert.match(found([at("a", 2), at("b", 1)], "b", "a"), /keep their order: b/);
  assert.match(found([at("a", 1), at("b", 1)], "b"), /no two writers/);
  assert.match(found([call("a")], "a", "a"), /stored twice: a/);
  assert.match(found([call("a", { method: "refuse" })], "a"), /is undone: a/);
  assert.match(found([call("a")], "a heard"), /before its write: a/);
});
