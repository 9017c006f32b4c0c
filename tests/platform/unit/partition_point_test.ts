import assert from "node:assert/strict";
import { partitionPoint } from "../../../lib/base/platform/partition_point.ts";
import { test } from "../../harness.ts";

test("partitionPoint finds the first item that fails, from any start", () => {
  for (let length = 0; length < 10; length++) {
    const items = [...Array(length).keys()];
    for (let point = 0; point <= length; point++) {
      for (let from = 0; from <= length; from++) {
        assert.equal(partitionPoint(items, (item) => item < point, from), Math.max(from, point));
      }
    }
  }
});
