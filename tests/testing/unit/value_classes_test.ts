/** The testing tools tell instances of a declared class apart by their data. */

import assert from "node:assert/strict";
import { History, linearizable } from "../../../lib/testing/mod.ts";
import { isSameValue } from "../../../lib/testing/same_value.ts";
import { test } from "../../harness.ts";
import { declareBox } from "../../wire/declared_classes.ts";

test("instances of a declared class are the same if their data is", () => {
  const { Box } = declareBox();
  assert.ok(isSameValue([new Box({ n: 1 })], [new Box({ n: 1 })]));
  assert.ok(!isSameValue([new Box({ n: 1 })], [new Box({ n: 2 })]));
  if (typeof Temporal === "undefined") return;
  assert.ok(!isSameValue(Temporal.PlainTime.from("10:00"), Temporal.PlainTime.from("11:00")));
});

test("linearizable notices a read of another instance, as it was at the time", async () => {
  const { Box } = declareBox();
  const faultsOf = async (read: number) => {
    const history = new History(() => 0);
    const value = new Box(1);
    await history.operation({ kind: "write", value }, () => {});
    value.write(2);
    await history.operation({ kind: "read" }, () => new Box(read));
    return linearizable(history.entries).length;
  };
  assert.deepEqual([await faultsOf(1), await faultsOf(2)], [0, 1]);
});

test("a history tells the instances in a stream apart", async () => {
  const { Box } = declareBox();
  const history = new History(() => 0);
  await Array.fromAsync(history.yielded("boxes", [new Box(1), new Box(2)]));
  const items = history.entries.map((entry) => "item" in entry && entry.item);
  assert.equal(new Set(items).size, 2);
});
