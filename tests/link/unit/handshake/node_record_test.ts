/** One record about a node, read from either carrier. */

import assert from "node:assert/strict";
import {
  type NodeRecord,
  nodeRecordIn,
  readNodeRecord,
} from "../../../../lib/actors/link/handshake/node_record.ts";
import { test } from "../../../harness.ts";
import { withZone } from "./zone_field.ts";

const RECORD: NodeRecord = { nodeId: "a".repeat(32), addr: "10.0.0.1:7000", incarnation: 3 };

test("readNodeRecord takes the known fields, and no record without the required ones", () => {
  assert.deepEqual(readNodeRecord({ ...RECORD, zone: "a", status: "alive" }), RECORD);
  const wrong = { nodeId: ["x", 7, undefined], addr: [7, null, "x".repeat(257)] };
  const incarnation = [undefined, -1, 1.5, 2 ** 53, "0"];
  for (const [field, values] of Object.entries({ ...wrong, incarnation })) {
    for (const value of values) {
      assert.equal(readNodeRecord({ ...RECORD, [field]: value }), undefined, `${field}: ${value}`);
    }
  }
});

test("an optional field is read where it is valid, and skipped where it is not", () => {
  using _zone = withZone();
  assert.deepEqual(readNodeRecord({ ...RECORD, zone: "a" }), { ...RECORD, zone: "a" });
  assert.deepEqual(readNodeRecord({ ...RECORD, zone: 7 }), RECORD);
  const carrier = { ...RECORD, zone: "a", cluster: "pulsing", nonce: new Uint8Array(32) };
  assert.deepEqual(nodeRecordIn(carrier), { ...RECORD, zone: "a" });
});

test("labels and cores beyond their bounds are skipped", () => {
  const many = Object.fromEntries(Array.from({ length: 200 }, (_, n) => [`n${n}`, ""]));
  for (const labels of [many, { gpu: 1 }, { gpu: "\x1b[2J" }, ["a"], new Map(), "gpu=a100"]) {
    assert.deepEqual(readNodeRecord({ ...RECORD, labels }), RECORD);
  }
  for (const cores of [0, 1.5, "8", 1e9]) {
    assert.deepEqual(readNodeRecord({ ...RECORD, cores }), RECORD);
  }
});

test("a release is read if it is a version of a bounded length", () => {
  for (const release of ["0.7.0", "12.0.345", "1.0.0-rc.1+build"]) {
    assert.deepEqual(readNodeRecord({ ...RECORD, release }), { ...RECORD, release });
  }
  for (const release of ["", "0.7", "v0.7.0", "0.7.0\n", `0.7.0-${"x".repeat(33)}`, 7, ["0.7.0"]]) {
    assert.deepEqual(readNodeRecord({ ...RECORD, release }), RECORD);
  }
});
