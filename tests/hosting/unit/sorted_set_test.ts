import assert from "node:assert/strict";
import { SortedSet } from "../../../lib/services/hosting/sorted_set.ts";
import { randomInteger, seededRandom } from "../../../lib/base/platform/random.ts";
import { test } from "../../harness.ts";

test("a sorted set stays in the order of its comparator while chunks split and vanish", () => {
  const descending = (one: number, other: number) => other - one;
  const random = seededRandom(1);
  const set = new SortedSet(descending);
  const model = new Set<number>();
  const check = (first: number) => {
    const expected = [...model].filter((item) => item <= first).sort(descending);
    assert.deepEqual([...set.from(first)], expected);
  };
  for (const action of ["add", "delete", "add"] as const) {
    for (let step = 0; step < 20_000; step++) {
      const item = randomInteger(random, 2_000);
      set[action](item);
      model[action](item);
      if (step % 1_000 === 0) check(item);
    }
    check(Infinity);
    check(-1);
  }
});
