/** The table of open calls, compared with a `Map`. */

import assert from "node:assert/strict";
import { CallTable } from "../../../../lib/actors/link/calls/call_table.ts";
import { randomInteger, seededRandom } from "../../../../lib/base/platform/random.ts";
import { test } from "../../../harness.ts";

test("CallTable holds what a Map holds, also when ids share a slot or exceed 32 bits", () => {
  const random = seededRandom(1);
  const table = new CallTable<number>();
  for (const range of [4, 100, 6_000]) {
    const model = new Map<number, number>();
    for (let step = 0; step < 4 * range; step++) {
      const id = randomInteger(random, range) + randomInteger(random, 2) * 2 ** 40;
      assert.equal(table.get(id), model.get(id));
      assert.equal(table.take(id), model.get(id));
      if (!model.delete(id)) {
        model.set(id, id);
        table.add(id, id);
      }
      assert.equal(table.size, model.size);
    }
    assert.deepEqual(table.takeAll(), [...model.values()].sort((one, other) => one - other));
  }
});
