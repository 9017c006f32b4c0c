/** `LinkedQueue`: the order of its values, and how they leave. */

import assert from "node:assert/strict";
import { LinkedQueue } from "../../../lib/base/platform/linked_queue.ts";
import { test } from "../../harness.ts";

function emptied<T>(queue: LinkedQueue<T>): (T | undefined)[] {
  return Array.from({ length: queue.size }, () => queue.shift());
}

test("a queue keeps its order, whichever value leaves it", () => {
  const values = ["first", "middle", "last"];
  for (const leaving of values) {
    const queue = new LinkedQueue<string>();
    const nodes = values.map((value) => queue.add(value));
    queue.delete(nodes[values.indexOf(leaving)]);
    queue.add("later");
    assert.deepEqual(emptied(queue), [...values.filter((value) => value !== leaving), "later"]);
    assert.equal(queue.shift(), undefined);
  }
});

test("a queue ignores a node that has left it, or that is in another queue", () => {
  const queue = new LinkedQueue<string>();
  const served = queue.add("served");
  queue.shift();
  queue.add("waiting");
  queue.delete(served);
  queue.delete(new LinkedQueue<string>().add("other"));
  assert.deepEqual(emptied(queue), ["waiting"]);
});
