import assert from "node:assert/strict";
import { systemClock } from "../../../../lib/base/platform/clock.ts";
import { TimeSlice } from "../../../../lib/base/platform/time_slice.ts";
import { RecordWriter } from "../../../../lib/services/hosting/batch_format.ts";
import { ArrivedBatch, Inbox } from "../../../../lib/services/topic/session/inbox.ts";
import { test } from "../../../harness.ts";

/** Handles one batch, in which each message is the time that its callback takes. */
async function handleAll(durations: readonly number[]) {
  const records = new RecordWriter(0);
  for (const ms of durations) records.add(ms);
  const batch = { at: 0, seq: 1, from: "writer", count: durations.length, bytes: records.take() };
  let now = 0;
  let readings = 0;
  /** How long each turn of the event loop has taken. */
  const turnsMs = [0];
  const slice = new TimeSlice({
    ...systemClock,
    now() {
      readings++;
      return now;
    },
    defer(callback) {
      systemClock.defer(() => {
        turnsMs.unshift(0);
        callback();
      });
    },
  });
  const inbox = new Inbox("key", {
    readerId: "reader",
    capacity: durations.length,
    handle(ms) {
      now += Number(ms);
      turnsMs[0]! += Number(ms);
      return false;
    },
    missedMessages() {},
    droppedMessages() {},
    ended() {},
  }, 0);
  inbox.put(new ArrivedBatch("broker", batch, false, 0));
  await inbox.run(() => {}, slice);
  await new Promise<void>((resolve) => systemClock.defer(resolve));
  return { readings, longestTurnMs: Math.max(...turnsMs) };
}

test("quick callbacks do not each pay for a reading of the clock", async () => {
  const { readings } = await handleAll(Array(800).fill(0));
  assert.ok(readings <= 110, `${readings}`);
});

test("slow callbacks make way for the event loop after two messages", async () => {
  assert.equal((await handleAll(Array(50).fill(100))).longestTurnMs, 200);
});

test("callbacks that turn slow make way after at most eight messages", async () => {
  for (let quick = 96; quick < 104; quick++) {
    const { longestTurnMs } = await handleAll([...Array(quick).fill(0), ...Array(50).fill(100)]);
    assert.ok(longestTurnMs <= 800, `${longestTurnMs}`);
  }
});
