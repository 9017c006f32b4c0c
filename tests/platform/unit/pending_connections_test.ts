import assert from "node:assert/strict";
import * as fc from "../../tools/properties.ts";
import { PendingConnections } from "../../../lib/base/platform/pending_connections.ts";
import { test } from "../../harness.ts";

/** Connections that a test adds by name, and the names of the evicted ones. */
function pendingOf(capacity: number) {
  const evicted: string[] = [];
  let full = 0;
  const pending = new PendingConnections(capacity, () => full++);
  const add = (name: string, address: string) =>
    pending.add(address, () => void evicted.push(name));
  return { pending, evicted, add, full: () => full };
}

test("PendingConnections: a connection that is removed twice frees one place", () => {
  const { pending, evicted, add } = pendingOf(2);
  const remove = add("a", "1.1.1.1:1");
  add("b", "1.1.1.1:2");
  remove();
  remove();
  add("c", "1.1.1.1:3");
  assert.deepEqual([pending.size, evicted], [2, []]);
});

test("PendingConnections: above the capacity the oldest connection of the largest origin is evicted", () => {
  const { pending, evicted, add, full } = pendingOf(4);
  add("polite", "2.2.2.2:1");
  for (let n = 0; n < 5; n++) add(`flood ${n}`, `1.1.1.1:${n}`);
  assert.deepEqual([evicted, pending.size, full()], [["flood 0", "flood 1"], 4, 2]);
  add("polite too", "3.3.3.3:1");
  assert.deepEqual(evicted.at(-1), "flood 2");
});

test("PendingConnections: an evicted connection is removed, and removing it later frees no place", () => {
  const { pending, evicted, add } = pendingOf(1);
  const remove = add("a", "1.1.1.1:1");
  add("b", "1.1.1.1:1");
  remove();
  assert.deepEqual([evicted, pending.size], [["a"], 1]);
});

const ALIKE: readonly (readonly [string, string, boolean])[] = [
  ["1.1.1.1:1", "1.1.1.1:2", true],
  ["1.1.1.1:1", "1.1.1.2:1", false],
  ["memory", "memory", true],
  ["2001:db8:1:2:3:4:5:6:1", "2001:db8:1:2:ffff::1:9", true],
  ["[2001:db8:1:2::1]:80", "2001:db8:1:2:9::1:9", true],
  ["2001:db8::1:1", "2001:db8:0:0:9:9:9:9:1", true],
  ["2001:db8:1:2::1:1", "2001:db8:1:3::1:1", false],
  ["::1:4000", "::2:4000", true],
  ["::ffff:1.1.1.1:4000", "::ffff:1.1.1.2:4000", false],
];
for (const [one, other, isOneOrigin] of ALIKE) {
  test(`PendingConnections: ${one} and ${other} are ${isOneOrigin ? "one origin" : "two origins"}`, () => {
    const { evicted, add } = pendingOf(3);
    add("stranger", "9.9.9.9:9");
    add("one", one);
    add("other", other);
    add("last", other);
    // The older of two from one origin is evicted; of three origins with one each, the oldest.
    assert.deepEqual(evicted, [isOneOrigin ? "one" : "stranger"]);
  });
}

test("PendingConnections: a flood from one origin evicts no connection of another one (property)", async () => {
  const steps = fc.array(fc.nat(3), { maxLength: 200 });
  await fc.assert(fc.property(steps, fc.integer({ min: 5, max: 20 }), (comers, capacity) => {
    const { pending, evicted, add } = pendingOf(capacity);
    let polite = 0;
    for (const who of comers) {
      if (who > 0 || polite >= 2) add("flood", "1.1.1.1:1");
      else add("polite", `2.2.2.${++polite}:1`);
      assert.ok(pending.size <= capacity);
    }
    assert.ok(!evicted.includes("polite"));
  }));
});
