import assert from "node:assert/strict";
import { MAX_TOPIC_PUBLISHERS } from "../../../../lib/base/fixed_limits.ts";
import { RecordWriter } from "../../../../lib/services/hosting/batch_format.ts";
import { Inbox } from "../../../../lib/services/topic/session/inbox.ts";
import { SessionReaders } from "../../../../lib/services/topic/session/session_readers.ts";
import { test } from "../../../harness.ts";

/** A session with one reader, which fails each message. Each publisher waits for the result. */
function failingReader() {
  const handled: unknown[] = [];
  const inbox = new Inbox("key", {
    readerId: "reader",
    capacity: Infinity,
    handle(message) {
      handled.push(message);
      return true;
    },
    missedMessages() {},
    droppedMessages() {},
    ended() {},
  }, 0);
  const readers = new SessionReaders(assert.ifError);
  readers.add(inbox);
  let broker = "";
  let end = 0;
  return {
    handled,
    inbox,
    readers,
    run: () => inbox.run(() => {}),
    attach(id: string) {
      broker = id;
      end = 0;
      readers.attached({ broker, next: 0, end }, readers.attachment().readers);
    },
    deliver(from: string, seq: number) {
      const records = new RecordWriter(0);
      records.add(`${from} ${seq}`);
      const awaited = [[0, "wait-all"]] as const;
      const batches = [{ at: end, from, seq, count: 1, bytes: records.take(), awaited }];
      end++;
      const others = { missed: [], evicted: [], outcomes: [], listeners: 1, isLast: false };
      assert.ok(readers.accept({ broker, end, batches, ...others }, 0));
    },
  };
}

test("an active publisher's resend reaches no reader twice, however many others have come", async () => {
  const { attach, deliver, handled, run } = failingReader();
  attach("first");
  deliver("active", 1);
  for (let n = 1; n < MAX_TOPIC_PUBLISHERS; n++) deliver(`brief${n}`, 1);
  deliver("active", 2);
  deliver("one too many", 1);
  attach("second");
  deliver("active", 2);
  await run();
  assert.deepEqual(handled.filter((one) => one === "active 2"), ["active 2"]);
});

test("a reader keeps no failures for a former broker, and reports them when they are resent", async () => {
  const { attach, deliver, handled, inbox, readers, run } = failingReader();
  attach("first");
  deliver("writer", 1);
  await run();
  assert.deepEqual(inbox.failed, [0]);
  deliver("writer", 2);
  attach("second");
  await run();
  assert.deepEqual(inbox.failed, []);

  deliver("writer", 1);
  const early = await run().then(() => readers.progress());
  deliver("writer", 2);
  await run();
  readers.reported(early);
  assert.deepEqual(early.others, [{ key: "key", handled: 1, failed: [0] }]);
  assert.deepEqual(readers.progress().others, [{ key: "key", handled: 2, failed: [1] }]);
  assert.deepEqual(handled, ["writer 1", "writer 2"]);
});
