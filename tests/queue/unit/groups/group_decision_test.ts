/** Which reader of a group has a bucket. */

import assert from "node:assert/strict";
import * as fc from "../../../tools/properties.ts";
import {
  decideGroup,
  encodeGrant,
  type GroupEvent,
  type GroupState,
  initialState,
  isWaiting,
} from "../../../../lib/services/queue/groups/group_decision.ts";
import { test } from "../../../harness.ts";

const join = (reader: string, grant?: number): GroupEvent => ({ kind: "joined", reader, grant });
const left = (reader: string): GroupEvent => ({ kind: "left", reader });
const LATE: GroupEvent = { kind: "late" };

/** What readers are told after each event, as `reader kind`. */
function story(state: GroupState, ...events: readonly GroupEvent[]): string[][] {
  let now = state;
  return events.map((event) => {
    const { state, notices } = decideGroup(now, event);
    now = state;
    return notices.map(({ reader, kind }) => `${reader} ${kind}`);
  });
}

const NEW = initialState(1, 0, 10);

test("the first reader of a group has every bucket, the second gets its share back from it", () => {
  const returned: GroupEvent = { kind: "returned", grant: 11 };
  assert.deepEqual(story(NEW, join("a"), join("b"), returned), [
    ["a granted"],
    ["a recalled"],
    ["b granted"],
  ]);
  assert.deepEqual(story({ ...NEW, bucketId: 0 }, join("a"), join("b")), [["a granted"], []]);
});

test("a reader that does not give a bucket back loses it in the end", () => {
  assert.deepEqual(story(NEW, join("a"), join("b"), LATE), [
    ["a granted"],
    ["a recalled"],
    ["a revoked", "b granted"],
  ]);
});

test("when a reader leaves, the next one gets its bucket at once", () => {
  assert.deepEqual(story(NEW, join("a"), join("b"), left("a"), left("b")), [
    ["a granted"],
    ["a recalled"],
    ["b granted"],
    [],
  ]);
});

test("a reader keeps its bucket if the reader that should get it has left", () => {
  const events = [join("b"), join("a"), left("a"), LATE];
  assert.deepEqual(story({ ...NEW, bucketId: 0 }, ...events), [
    ["b granted"],
    ["b recalled"],
    ["b kept"],
    [],
  ]);
});

test("a reader that joins again is told what it has, even if it missed the first notice", () => {
  assert.deepEqual(story(NEW, join("a"), join("a", 11), join("a")), [
    ["a granted"],
    ["a kept"],
    ["a granted"],
  ]);
});

test("after a bucket has moved, its reader keeps it if it joins again in time", () => {
  const held = decideGroup(NEW, join("a")).state;
  const moved = initialState(1, encodeGrant(held), 99);
  assert.deepEqual(story(moved, join("c"), join("a", 11)), [[], ["a kept", "a recalled"]]);
  assert.deepEqual(story(moved, join("c"), LATE), [[], ["c granted"]]);
  assert.deepEqual(story(moved, join("a", 10), LATE), [[], ["a granted"]]);
  const free = initialState(1, encodeGrant(decideGroup(held, left("a")).state), 99);
  assert.deepEqual(story(free, join("c")), [["c granted"]]);
});

test("after any events only the last reader has a valid grant, and no reader waits for ever", () => {
  const reader = fc.constantFrom("a", "b", "c", "d");
  const event: fc.Arbitrary<GroupEvent> = fc.oneof(
    reader.map((name) => join(name)),
    reader.map(left),
    fc.nat(20).map((grant): GroupEvent => ({ kind: "returned", grant })),
    fc.constant(LATE),
  );
  fc.assert(fc.property(fc.nat(7), fc.array(event, { maxLength: 40 }), (bucketId, events) => {
    let state = initialState(bucketId, 0, 0);
    for (const event of events) {
      const before = state;
      const decision = decideGroup(state, event);
      state = decision.state;
      const granted = decision.notices.filter(({ kind }) => kind === "granted");
      assert.equal(state.grant, before.grant + granted.length);
      assert.ok(granted.length <= 1);
      assert.ok(state.holder === undefined || state.readers.includes(state.holder));
      assert.equal(state.holder === undefined, state.readers.length === 0);
    }
    while (isWaiting(state)) state = decideGroup(state, LATE).state;
    assert.equal(state.holder, state.readers[bucketId % state.readers.length]);
  }));
});
