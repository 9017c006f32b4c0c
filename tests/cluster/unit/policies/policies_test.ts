/** How the simple policies choose. */

import assert from "node:assert/strict";
import * as fc from "../../../tools/properties.ts";
import {
  type Candidate,
  Policies,
  PowerOfTwoPolicy,
  RandomPolicy,
  RoundRobinPolicy,
} from "../../../../lib/actors/cluster/policies/policies.ts";
import { type Random, seededRandom } from "../../../../lib/base/platform/random.ts";
import { test } from "../../../harness.ts";

const [a, b, c] = ["a", "b", "c"].map((nodeId) => ({ nodeId, actorId: `${nodeId}1` })) as [
  Candidate,
  Candidate,
  Candidate,
];

test("RoundRobinPolicy chooses each in turn, and nothing without candidates", () => {
  const policy = new RoundRobinPolicy();
  assert.equal(policy.choose([]), undefined);
  assert.deepEqual([1, 2, 3, 4].map(() => policy.choose([a, b, c])), [a, b, c, a]);
});

test("RoundRobinPolicy continues when candidates change", () => {
  const policy = new RoundRobinPolicy();
  policy.choose([a, b, c]);
  const turns = [1, 2, 3, 4].map(() => policy.choose([a, b]));
  assert.deepEqual(turns, [b, a, b, a]);
});

test("RandomPolicy chooses all in the end, repeats for the same seed, and chooses nothing without candidates", () => {
  const choices = () => {
    const policy = new RandomPolicy(seededRandom(7));
    return Array.from({ length: 50 }, () => policy.choose([a, b, c]));
  };
  assert.deepEqual(new Set(choices()), new Set([a, b, c]));
  assert.deepEqual(choices(), choices());
  assert.equal(new RandomPolicy(seededRandom(7)).choose([]), undefined);
  assert.ok(new RandomPolicy().choose([a, b]), "the system's numbers are the default");
});

test("PowerOfTwoPolicy chooses the less busy candidate, and the first of equal ones", () => {
  const [busy, idle] = [{ ...a, inFlight: 2 }, { ...b, inFlight: 1 }];
  for (const first of [0, 1]) {
    assert.equal(new PowerOfTwoPolicy(numbers(first / 2, 0)).choose([busy, idle]), idle);
    const equals = [{ ...a, inFlight: 1 }, idle];
    assert.equal(new PowerOfTwoPolicy(numbers(first / 2, 0)).choose(equals), equals[first]);
  }
  assert.equal(new PowerOfTwoPolicy(numbers(0, 0)).choose([busy, c]), c, "none is 0");
});

test("PowerOfTwoPolicy needs no random numbers for less than two candidates", () => {
  const policy = new PowerOfTwoPolicy(numbers());
  assert.equal(policy.choose([]), undefined);
  assert.equal(policy.choose([a]), a);
});

test("PowerOfTwoPolicy draws every pair of different candidates equally often", () => {
  const policy = new PowerOfTwoPolicy(seededRandom(1));
  const drawn = new Map<string, number>();
  for (let round = 0; round < 6_000; round++) {
    const looked: string[] = [];
    const spies = ["a", "b", "c"].map((nodeId) => ({
      nodeId,
      actorId: nodeId,
      get inFlight() {
        looked.push(nodeId);
        return 0;
      },
    }));
    const chosen = policy.choose(spies)?.nodeId;
    const pair = [chosen, ...looked.filter((nodeId) => nodeId !== chosen)].join("");
    drawn.set(pair, (drawn.get(pair) ?? 0) + 1);
  }
  assert.deepEqual([...drawn.keys()].sort(), ["ab", "ac", "ba", "bc", "ca", "cb"]);
  for (const count of drawn.values()) assert.ok(count > 850 && count < 1_150, `${count} of 1000`);
});

test("PowerOfTwoPolicy never chooses a single busiest candidate", async () => {
  const scenes = fc.tuple(fc.integer(), fc.array(fc.nat(9), { minLength: 1, maxLength: 8 }));
  await fc.assert(fc.property(scenes, ([seed, loads]) => {
    const candidates = [...loads, 10].map((inFlight, index) => ({
      nodeId: `${index}`,
      actorId: `${index}`,
      inFlight,
    }));
    const chosen = new PowerOfTwoPolicy(seededRandom(seed)).choose(candidates);
    assert.ok(chosen !== undefined && chosen.inFlight < 10);
  }));
});

test("Policies keeps the policy of a name with several candidates until the name is gone", () => {
  const policies = new Policies();
  assert.equal(policies.choose("actors/none", []), undefined);
  assert.equal(policies.choose("actors/one", [a]), a);
  assert.equal(policies.size, 0, "there is nothing to remember");
  const choose = () => policies.choose("actors/two", [a, b]);
  assert.deepEqual([choose(), choose(), choose()], [a, b, a]);
  policies.prune(() => false);
  assert.equal(choose(), b);
  policies.prune((path) => path === "actors/two");
  assert.equal(policies.size, 0);
  assert.equal(choose(), a);
});

/** A source of these fractions, which fails after the last one. */
function numbers(...fractions: number[]): Random {
  return {
    next() {
      const fraction = fractions.shift();
      assert.ok(fraction !== undefined, "more was drawn than expected");
      return fraction * 2 ** 32;
    },
  };
}
