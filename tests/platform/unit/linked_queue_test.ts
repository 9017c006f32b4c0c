/** `LinkedQueue`: the order of its values, and how they leave. */

import assert from "node:assert/strict";
import { LinkedQueue } from "../../../lib/base/platform/linked_queue.ts";
import { test } from "../../harness.ts";

function emptied<T>(line: LinkedQueue<T>): (T | undefined)[] {
  return Array.from({ length: line.size }, () => line.shift());
}

test("a line keeps its order, whichever value leaves it", () => {
  const values = ["first", "middle", "last"];
  for (const leaving of values) {
    const line = new LinkedQueue<string>();
    const places = values.map((value) => line.add(value));
    line.delete(places[values.indexOf(leaving)]);
    line.add("later");
    assert.deepEqual(emptied(line), [...values.filter((value) => value !== leaving), "later"]);
    assert.equal(line.shift(), undefined);
  }
});

test("a line ignores a place that has left it, or that is in another line", () => {
  const line = new LinkedQueue<string>();
  const served = line.add("served");
  line.shift();
  line.add("waiting");
  line.delete(served);
  line.delete(new LinkedQueue<string>().add("other"));
  assert.deepEqual(emptied(line), ["waiting"]);
});
