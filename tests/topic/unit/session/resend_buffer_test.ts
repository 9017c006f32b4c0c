import assert from "node:assert/strict";
import type { Clock } from "../../../../lib/base/platform/clock.ts";
import {
  MAX_WAITING_PUBLICATION_BYTES,
  MAX_WAITING_PUBLICATION_RESULTS,
  MAX_WAITING_PUBLICATIONS,
} from "../../../../lib/base/fixed_limits.ts";
import { readRecords } from "../../../../lib/services/hosting/batch_format.ts";
import { ManualClock } from "../../../../lib/testing/mod.ts";
import {
  PUBLISH_TIMEOUT_MS,
  ResendBuffer,
} from "../../../../lib/services/topic/session/resend_buffer.ts";
import { test } from "../../../harness.ts";
import { cpuMsOf } from "../../../platform/cpu_time.ts";

const bufferAt = (clock: Clock, maxMessageBytes = Infinity) =>
  new ResendBuffer({ topic: "t", clock, maxMessageBytes, giveUp() {} });
const numbersOf = (buffer: ResendBuffer) =>
  buffer.next().flatMap(({ publications }) => publications.map(({ seq }) => seq));
const reply = (...ends: readonly number[]) => ({
  results: ends.map((end) => ({ end, subscriberCount: 1, full: [] })),
  settled: 0,
  listeners: 1,
});

test("ResendBuffer sends again what not all readers have handled, before new messages", async () => {
  const buffer = bufferAt(new ManualClock());
  const first = buffer.add("a", undefined, {});
  void buffer.add("b", "named", {}); // another writer, so another batch
  buffer.taken(buffer.next(), reply(1, 2));
  assert.equal((await first).delivered, 1);
  buffer.settled(1);
  void buffer.add("c", undefined, {});
  assert.deepEqual(numbersOf(buffer), [3]);
  buffer.lost();
  assert.deepEqual(numbersOf(buffer), [2, 3]);
  buffer.taken(buffer.next(), reply(1, 2));
  buffer.settled(2);
  assert.ok(!buffer.isUnsent && !buffer.isUnsettled);
});

test("ResendBuffer sends a handled message again while its publisher has no outcome", async () => {
  const buffer = bufferAt(new ManualClock());
  const published = buffer.add("a", undefined, { mode: "wait-all" });
  buffer.taken(buffer.next(), reply(1));
  buffer.settled(1);
  buffer.lost();
  assert.deepEqual(numbersOf(buffer), [1]);
  buffer.taken(buffer.next(), reply(1));
  buffer.decided([{ seq: 1, subscriberCount: 1, delivered: 1, failedSubscribers: [] }]);
  assert.equal((await published).delivered, 1);
  buffer.settled(1);
  assert.ok(!buffer.isUnsettled);
});

// Promise in reference/queues.md: A message that was given up is not published
test("ResendBuffer: without a broker messages fail in time, and are not sent later", async () => {
  const clock = new ManualClock();
  const buffer = bufferAt(clock);
  const late = assert.rejects(buffer.add(1, undefined, {}), { durationMs: PUBLISH_TIMEOUT_MS });
  const soon = assert.rejects(buffer.add(2, undefined, { timeoutMs: 5 }), { durationMs: 5 });
  await clock.advance(5);
  await soon;
  assert.ok(buffer.isUnsent);
  await clock.advance(PUBLISH_TIMEOUT_MS);
  await late;
  assert.ok(!buffer.isUnsent);
});

test("ResendBuffer: a full buffer refuses messages at once, until a broker has accepted some", async () => {
  const buffer = bufferAt(new ManualClock());
  const waiting = [];
  for (let count = 0; count < MAX_WAITING_PUBLICATIONS; count++) {
    waiting.push(buffer.add(count, undefined, {}));
  }
  assert.throws(() => buffer.add(0, undefined, {}), { kind: "limit-exceeded", retryable: true });
  const batches = buffer.next();
  buffer.taken(batches, reply(...batches.map((_, index) => index + 1)));
  waiting.push(buffer.add(0, undefined, {}));
  buffer.close(new Error("over"));
  await Promise.allSettled(waiting);
});

// Promise in reference/queues.md: Messages that cannot be delivered
test("small messages are not refused together with a large one that is published with them", () => {
  const buffer = bufferAt(new ManualClock(), 1_000);
  for (const length of [10, 10, 900, 10, 400, 400]) {
    void buffer.add("x".repeat(length), undefined, {});
  }
  const lengths: number[] = [];
  for (let sent = buffer.next(); sent.length > 0; sent = buffer.next()) {
    lengths.push(sent.reduce((sum, { sealed }) => sum + (sealed?.bytes.length ?? 0), 0));
    buffer.taken(sent, reply(...sent.map(({ sealed }) => sealed?.seq ?? 0)));
  }
  assert.ok(
    lengths.every((length) => length < 500 || (length > 900 && length < 910)),
    `${lengths}`,
  );
});

test("a message stays intact when one of its getters publishes another one", () => {
  const buffer = bufferAt(new ManualClock());
  void buffer.add("first", undefined, {});
  const message = {
    get inner() {
      assert.throws(() => buffer.add("second", "named", {}), { kind: "not-encodable" });
      return 1;
    },
  };
  void buffer.add(message, undefined, {});
  const records = buffer.next().flatMap(({ sealed }) => readRecords(sealed!.bytes, 0, 0));
  assert.deepEqual(records, ["first", { inner: 1 }]);
});

test("messages that are published after thirty seconds without a broker are sent or refused", async () => {
  const clock = new ManualClock();
  const buffer = bufferAt(clock);
  const first = buffer.add("first", undefined, {});
  const late = assert.rejects(first, { kind: "timeout" });
  await clock.advance(PUBLISH_TIMEOUT_MS);
  await late;
  assert.equal(buffer.isUnsent, false);
  void buffer.add("second", undefined, {});
  assert.deepEqual(numbersOf(buffer), [2]);
});

// Promise in reference/queues.md: A message that was given up is not published
test("a message is dropped once its publisher no longer waits for readers", async () => {
  const clock = new ManualClock();
  const buffer = bufferAt(clock);
  const abort = new AbortController();
  const both = [
    buffer.add("late", undefined, { mode: "wait-all" }),
    buffer.add("given up", undefined, { mode: "wait-any", signal: abort.signal }),
  ];
  const outcomes = Promise.allSettled(both);
  abort.abort();
  assert.equal(buffer.isUnsent, true);
  await clock.advance(PUBLISH_TIMEOUT_MS);
  await outcomes;
  assert.equal(buffer.isUnsent, false);
  assert.equal(clock.pendingTimers, 0);
});

// Promise in reference/queues.md: Publishers wait if all outboxes are full
test("ResendBuffer: the bytes that wait for a broker are bounded", async () => {
  const buffer = bufferAt(new ManualClock());
  const large = new Uint8Array(MAX_WAITING_PUBLICATION_BYTES / 4);
  const waiting = Array.from({ length: 4 }, () => buffer.add(large, undefined, {}));
  for (const mode of ["fire-and-forget", "best-effort", "wait-all", "wait-any"] as const) {
    const refusal = { kind: "limit-exceeded", retryable: true };
    assert.throws(() => buffer.add(0, undefined, { mode }), refusal);
  }
  buffer.taken(buffer.next().slice(0, 1), reply(1));
  waiting.push(buffer.add(0, undefined, {}));
  buffer.lost(); // accepted batches do not count as waiting
  waiting.push(buffer.add(0, undefined, {}));
  buffer.close(new Error("over"));
  await Promise.allSettled(waiting);
});

test("ResendBuffer lets go of the memory of a large message once it is handled", () => {
  const buffer = bufferAt(new ManualClock());
  const memoryAfter = (message: unknown) => {
    void buffer.add(message, undefined, {});
    const batches = buffer.next();
    buffer.taken(batches, { ...reply(1), settled: 1 });
    return batches[0]!.sealed!.bytes.buffer.byteLength;
  };
  assert.ok(memoryAfter(new Uint8Array(200_000)) > 200_000);
  assert.ok(memoryAfter("small") <= 16_384);
});

test("a batch that is sent again has its age, and awaits only what publishers still wait for", async () => {
  const clock = new ManualClock();
  const buffer = bufferAt(clock);
  for (const message of "ab") void buffer.add(message, undefined, { mode: "wait-all" });
  buffer.taken(buffer.next(), reply(2));
  buffer.decided([{ seq: 1, subscriberCount: 1, delivered: 1, failedSubscribers: [] }]);
  await clock.advance(700);
  buffer.lost();
  const { ageMs, awaited } = buffer.next()[0]!.contentAt(clock.now())!;
  assert.deepEqual([ageMs, awaited], [700, [[1, "wait-all"]]]);
});

test("ResendBuffer: fewer messages may wait if each has a result of its own", () => {
  const buffer = bufferAt(new ManualClock());
  const add = () => void buffer.add(0, undefined, { timeoutMs: 1_000 });
  for (let count = 0; count < MAX_WAITING_PUBLICATION_RESULTS; count++) add();
  assert.throws(add, { kind: "limit-exceeded", retryable: true });
  buffer.taken(buffer.next().slice(0, 1), reply(1));
  add();
});

test("ResendBuffer sends a burst of small batches in about the time that it takes to add them", () => {
  const buffer = bufferAt({ now: () => 0, setTimer: () => ({ cancel() {} }) } as unknown as Clock);
  const addMs = cpuMsOf(() => {
    for (let n = 0; n < 100_000; n++) void buffer.add(n, n % 2 ? "a" : "b", {});
  });
  const sendMs = cpuMsOf(() => {
    while (buffer.isUnsent) {
      const batches = buffer.next();
      buffer.taken(batches, { ...reply(...batches.map(() => 1)), settled: 1 });
    }
  });
  assert.ok(sendMs < 3 * addMs, `${sendMs} ms to send, ${addMs} ms to add`);
});

test("ResendBuffer: a message waits for a broker as long as its own timeout says", async () => {
  const clock = new ManualClock();
  const buffer = bufferAt(clock);
  const timeoutMs = 2 * PUBLISH_TIMEOUT_MS;
  const plain = assert.rejects(buffer.add(1, undefined, {}), { durationMs: PUBLISH_TIMEOUT_MS });
  const patient = buffer.add(2, undefined, { timeoutMs }).catch((error) => error.durationMs);
  await clock.advance(timeoutMs - 1);
  await plain;
  assert.ok(buffer.isUnsent);
  await clock.advance(1);
  assert.equal(await patient, timeoutMs);
  assert.ok(!buffer.isUnsent);
});

test("ResendBuffer: a message gets its time, however long earlier ones have waited", async () => {
  for (const waitedMs of [PUBLISH_TIMEOUT_MS - 1_000, PUBLISH_TIMEOUT_MS + 1_000]) {
    const clock = new ManualClock();
    const buffer = bufferAt(clock);
    buffer.add(1, undefined, {}).catch(() => {});
    buffer.add(2, undefined, { timeoutMs: 2 * PUBLISH_TIMEOUT_MS }).catch(() => {});
    await clock.advance(waitedMs);
    let failedAfterMs: unknown;
    buffer.add(3, undefined, {}).catch((error) => failedAfterMs = error.durationMs);
    await clock.advance(PUBLISH_TIMEOUT_MS - 1);
    assert.equal(failedAfterMs, undefined);
    await clock.advance(1);
    assert.equal(failedAfterMs, PUBLISH_TIMEOUT_MS);
  }
});
