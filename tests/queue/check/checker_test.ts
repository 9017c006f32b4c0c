/** Each broken promise is found in a history that is right otherwise. */

import assert from "node:assert/strict";
import { test } from "../../harness.ts";
import { checkQueue, evidence, type QueuePromise, type Rule } from "./checker.ts";
import type { QueueEntry, QueueEvent } from "./queue_history.ts";

const ONE_LOG: QueuePromise = { keeps: "put", isOneLog: true };
const FLUSHED: QueuePromise = { keeps: "flushed", isOneLog: true };
const TWO_LOGS: QueuePromise = { keeps: "put", isOneLog: false };

const put = (writer: string, n: number, bucketId: number, offset: number): QueueEvent => {
  return { kind: "put", writer, n, bucketId, offset };
};
const log = (bucketId: number, records: readonly string[], end = records.length): QueueEvent => {
  return { kind: "log", bucketId, end, records };
};
const inGroup = (reader: string, ...records: readonly string[]): QueueEvent => {
  return { kind: "read", reader, group: "g", records };
};
const alone = (reader: string, ...records: readonly string[]): QueueEvent => {
  return { kind: "read", reader, records };
};
const committed = (reader: string): QueueEvent => ({ kind: "committed", reader });
const failed = (who: string): QueueEvent => {
  return { kind: "failed", who, what: "commit", error: "not-owner" };
};

/** Two writers, two buckets, two readers of a group, and one without a group. */
const GOOD: readonly QueueEvent[] = [
  put("a", 0, 0, 0),
  put("a", 1, 1, 0),
  put("b", 0, 0, 1),
  { kind: "flushed", writer: "a" },
  put("a", 2, 0, 2),
  inGroup("r1", "a#0", "b#0"),
  committed("r1"),
  inGroup("r2", "a#1"),
  failed("r2"),
  inGroup("r1", "a#1", "a#2"),
  committed("r1"),
  alone("s", "a#1", "a#0"),
  alone("s", "b#0", "a#2"),
  log(0, ["a#0", "b#0", "a#2"]),
  log(1, ["a#1"]),
];

const timed = (events: readonly QueueEvent[]): readonly QueueEntry[] =>
  events.map((event, atMs) => ({ ...event, atMs }));
const rulesOf = (events: readonly QueueEvent[], promise = ONE_LOG): readonly Rule[] =>
  checkQueue(timed(events), promise).map(({ rule }) => rule);
/** The good history with some events replaced. */
const changed = (changes: Readonly<Record<number, QueueEvent>>): readonly QueueEvent[] =>
  GOOD.map((event, index) => changes[index] ?? event);

test("checkQueue finds nothing in a good history that has a failed commit", () => {
  for (const promise of [ONE_LOG, FLUSHED, TWO_LOGS]) assert.deepEqual(rulesOf(GOOD, promise), []);
  assert.deepEqual(rulesOf([]), []);
});

const BROKEN: readonly (readonly [string, readonly QueueEvent[], readonly Rule[]])[] = [
  ["a record that was put is not there", [...GOOD, put("b", 1, 1, 1)], ["lost"]],
  [
    "a record is there twice",
    [...changed({ 14: log(1, ["a#1", "b#0"]) })],
    ["doubled"],
  ],
  [
    "a later record stands before an earlier one",
    [put("a", 1, 0, 0), put("a", 0, 0, 1), log(0, ["a#1", "a#0"])],
    ["order"],
  ],
  ["a record is elsewhere than its put said", changed({ 4: put("a", 2, 0, 3) }), ["offset"]],
  ["a record is in another bucket", changed({ 4: put("a", 2, 1, 2) }), ["offset"]],
  ["a bucket counts more than it holds", changed({ 14: log(1, ["a#1"], 2) }), ["offset"]],
  ["a reader skips a record", changed({ 12: alone("s", "a#2") }), ["reading"]],
  ["a reader does not begin at the start", changed({ 11: alone("s", "a#1") }), ["reading"]],
  ["a reader gets a record again", [...GOOD, alone("s", "a#2")], ["reading"]],
  ["a reader got what is not there", [...GOOD, alone("t", "b#7")], ["reading"]],
  ["a get of a group leaves a gap", [...GOOD, inGroup("r3", "a#0", "a#2")], ["reading"]],
  ["two readers commit one record", changed({ 8: committed("r2") }), ["committed twice"]],
  [
    "a reader commits a record again",
    [...GOOD, inGroup("r1", "a#2"), committed("r1")],
    ["committed twice"],
  ],
  [
    "a group never gets a record",
    changed({ 9: inGroup("r1", "a#1") }),
    ["missed"],
  ],
];

for (const [what, events, rules] of BROKEN) {
  test(`checkQueue: ${what}`, () => assert.deepEqual(rulesOf(events), rules));
}

test("checkQueue: a power failure may lose only records that were not flushed", () => {
  const without = (name: string) =>
    GOOD.flatMap((event): QueueEvent[] => {
      if (event.kind === "read") return [];
      if (event.kind !== "log") return [event];
      return [log(event.bucketId, event.records.filter((record) => record !== name))];
    });
  assert.deepEqual(rulesOf(without("a#2"), FLUSHED), []);
  assert.deepEqual(rulesOf(without("a#2"), ONE_LOG), ["lost"]);
  assert.deepEqual(rulesOf(without("a#1"), FLUSHED), ["lost"]);
});

test("checkQueue: after a partition made two logs, no record may be lost, doubled or missed", () => {
  const merged = changed({ 13: log(0, ["a#2", "a#0", "b#0"]) });
  assert.deepEqual(rulesOf(merged, TWO_LOGS), []);
  assert.ok(new Set(rulesOf(merged)).has("order"));
  const twice = changed({ 13: log(0, ["a#2", "a#0", "b#0", "a#2"]) });
  assert.deepEqual(rulesOf(twice, TWO_LOGS), ["doubled"]);
  const short = changed({ 13: log(0, ["a#0", "b#0"]) });
  assert.deepEqual(rulesOf(short, TWO_LOGS), ["lost"]);
  assert.deepEqual(rulesOf(changed({ 9: committed("r1") }), TWO_LOGS), ["missed"]);
});

test("evidence shows only entries about the record, and the faults of that time", () => {
  const fault = (text: string): QueueEvent => ({ kind: "fault", text });
  const history = timed([
    fault("before"),
    ...changed({ 3: fault("meanwhile"), 8: committed("r2") }),
    fault("after"),
  ]);
  const [violation] = checkQueue(history, ONE_LOG);
  assert.ok(violation !== undefined);
  assert.equal(violation.what, "a#1 was committed by r2, and by r1");
  assert.deepEqual(evidence(history, violation).split("\n").map((line) => line.trim()), [
    "2 ms  a#1 was put to offset 0 of bucket 1",
    "4 ms  meanwhile",
    "8 ms  r2 of group g got 1 records, [0] a#1",
    "9 ms  r2 has committed",
    "10 ms  r1 of group g got 2 records, [0] a#1, [1] a#2",
    "11 ms  r1 has committed",
    "12 ms  s got 2 records, [0] a#1, [1] a#0",
    "15 ms  bucket 1 ends at 1: 1 records, [0] a#1",
  ]);
});
