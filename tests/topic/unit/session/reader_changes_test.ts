/** Readers that are stopped while their session talks to the broker. */

import assert from "node:assert/strict";
import { FanOut } from "../../../../lib/services/topic/broker/fan_out.ts";
import { Inbox } from "../../../../lib/services/topic/session/inbox.ts";
import {
  ReaderChanges,
  SessionReaders,
} from "../../../../lib/services/topic/session/session_readers.ts";
import { RecordWriter } from "../../../../lib/services/hosting/batch_format.ts";
import { test } from "../../../harness.ts";

/** The readers of a session. */
function startReaders(...ids: readonly string[]) {
  const readers = new SessionReaders(() => {});
  const changes = new ReaderChanges(readers);
  const joined = ids.map((readerId) => {
    const owner = {
      readerId,
      capacity: 9,
      handle: () => false,
      missedMessages() {},
      droppedMessages() {},
      ended() {},
    };
    const inbox = new Inbox(readerId, owner, 0);
    return { inbox, started: changes.join(inbox) };
  });
  return { readers, changes, joined };
}

// Promise in reference/queues.md: What counts as failed
test("a message that a stopped reader has not handled does not count as handled", async () => {
  const { readers, changes, joined: [one, other] } = startReaders("one", "other");
  const fanOut = new FanOut("b");
  let state = fanOut.attach({ session: "s", desk: undefined, nodeId: "n", readers: [] }, 0);
  await changes.sendAll((known) => {
    state = fanOut.attach({ session: "s", desk: undefined, nodeId: "n", ...known }, 0);
    return Promise.resolve({ broker: "b", next: state.next, end: fanOut.end });
  });
  const records = new RecordWriter(0);
  records.add("hello");
  const batch = { seq: 1, count: 1, bytes: records.take(), awaited: [[0, "wait-all"] as const] };
  fanOut.publish(state, [batch], false, 0);
  readers.accept(fanOut.next(state, false)!, 0);
  await one!.inbox.stop();
  void changes.leave(one!.inbox);
  await other!.inbox.run(() => {});
  fanOut.progress(state, readers.progress()); // before the broker knows that the reader is stopped
  assert.equal(state.outcomes.length, 0);
  await changes.send((_, left) => {
    for (const reader of left) fanOut.finish(state, reader);
    return Promise.resolve(fanOut.end);
  });
  assert.deepEqual(state.outcomes.map(({ failedSubscribers }) => failedSubscribers), [["one"]]);
});

test("the start of a reader settles if it is stopped while no broker can be reached", async () => {
  const { changes, joined: [one] } = startReaders("one");
  const answer = Promise.withResolvers<never>();
  const sending = changes.sendAll(() => answer.promise);
  const left = changes.leave(one!.inbox);
  await one!.started;
  answer.reject(new RangeError("unreachable"));
  await assert.rejects(sending, RangeError);
  await left;
  assert.equal(changes.isDue, false);
});
