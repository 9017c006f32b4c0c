/** What is read of the messages between nodes. */

import assert from "node:assert/strict";
import * as fc from "../../tools/properties.ts";
import { type ClusterMessage, readMessage } from "../../../lib/actors/cluster/messages.ts";
import { test } from "../../harness.ts";
import { entry, id, member } from "./fixtures.ts";

const MESSAGES: readonly ClusterMessage[] = [
  { kind: "gossip", members: [member(2)], entries: [entry(2, 1)] },
  { kind: "gossip", loads: [{ nodeId: id(2), seq: 1, actors: 3 }] },
  { kind: "probe", seq: 1 },
  { kind: "ack", seq: 0 },
  { kind: "nack", seq: 3 },
  { kind: "probe-for", seq: 4, target: id(2) },
  { kind: "sync", digest: [1, -2, 0] },
  { kind: "summary", bucket: 3, rows: [{ member: member(2), floor: 4, hash: -5 }] },
  { kind: "names", lists: [{ owner: id(2), floor: 1, versions: [1, 5] }], answer: true },
];

test("readMessage reads every kind as it was sent", () => {
  for (const message of MESSAGES) {
    assert.deepEqual(readMessage({ ...message, later: true }), message);
    assert.deepEqual(readMessage(structuredClone(message)), message);
  }
});

test("readMessage skips malformed parts and keeps the others", () => {
  const bad = { nodeId: "x" };
  assert.deepEqual(
    readMessage({ kind: "gossip", members: [bad, member(2), null], entries: [7], loads: [bad] }),
    { kind: "gossip", members: [member(2)], entries: [], loads: [] },
  );
  const row = { member: member(2), floor: 0, hash: 0 };
  assert.deepEqual(
    readMessage({
      kind: "summary",
      bucket: 0,
      rows: [{ ...row, load: bad }, { ...row, floor: -1 }],
    }),
    { kind: "summary", bucket: 0, rows: [row] },
  );
  const list = { owner: id(2), floor: 0, versions: [] };
  assert.deepEqual(
    readMessage({ kind: "names", lists: [{ ...list, versions: ["1"] }, list, {}], answer: 1 }),
    { kind: "names", lists: [list], answer: false },
  );
});

test("readMessage ignores unknown kinds, and messages without a field of their kind", () => {
  const bad = [
    undefined,
    "gossip",
    { kind: "push" },
    { kind: "toString" },
    { kind: "probe" },
    { kind: "ack", seq: -1 },
    { kind: "probe-for", seq: 1, target: "x" },
    { kind: "sync", digest: [1.5] },
    { kind: "summary", bucket: -1, rows: [] },
    { kind: "names", lists: {} },
  ];
  for (const one of bad) assert.equal(readMessage(one), undefined, JSON.stringify(one));
});

test("readMessage never throws, and reads its own results (property)", async () => {
  const anything = fc.anything();
  const likely = fc.record({
    kind: fc.constantFrom(...MESSAGES.map(({ kind }) => kind)),
    seq: anything,
    target: anything,
    digest: fc.oneof(anything, fc.array(anything)),
    bucket: fc.oneof(anything, fc.nat()),
    rows: fc.array(fc.oneof(anything, fc.record({ member: anything, load: anything }))),
    lists: fc.array(anything),
    members: fc.array(anything),
    entries: fc.array(anything),
    loads: fc.array(anything),
  }, { requiredKeys: ["kind"] });
  await fc.assert(fc.property(fc.oneof(anything, likely), (value) => {
    const message = readMessage(value);
    if (message !== undefined) assert.deepEqual(readMessage(message), message);
  }));
});
