import assert from "node:assert/strict";
import * as fc from "../../../tools/properties.ts";
import type {
  Delivery,
  PublishedBatch,
  ReaderEntry,
} from "../../../../lib/services/topic/broker_protocol.ts";
import {
  FanOut,
  HISTORY_MS,
  type SessionState,
} from "../../../../lib/services/topic/broker/fan_out.ts";
import { Inbox } from "../../../../lib/services/topic/session/inbox.ts";
import { SessionReaders } from "../../../../lib/services/topic/session/session_readers.ts";
import { RecordWriter } from "../../../../lib/services/hosting/batch_format.ts";
import type { PublishMode } from "../../../../mod.ts";
import { test } from "../../../harness.ts";

const reader = (key: string, capacity = 100): ReaderEntry => ({ key, readerId: key, capacity });
const batch = (seq: number, mode?: PublishMode, count = 1): PublishedBatch => ({
  seq,
  count,
  bytes: new Uint8Array(1),
  ...(mode !== undefined && { awaited: [[0, mode]] }),
});

/** Attaches a session whose readers have their key as id. */
function attach(fanOut: FanOut, session: string, ...readers: readonly ReaderEntry[]): SessionState {
  return fanOut.attach({ session, desk: undefined, nodeId: "n", readers }, 0);
}

function handled(
  fanOut: FanOut,
  state: SessionState,
  position: number,
  ...failed: readonly string[]
): void {
  const others = failed.map((key) => ({ key, handled: position, failed: [position - 1] }));
  fanOut.progress(state, { handled: position, others });
}

test("FanOut: a reader with a full outbox misses messages, three in a row evict it", () => {
  const fanOut = new FanOut("b");
  const state = attach(fanOut, "s", reader("small", 2), reader("large"));
  const publish = (seq: number) => fanOut.publish(state, [batch(seq)], false, 0).results[0]?.full;
  assert.deepEqual([publish(1), publish(2), publish(3), publish(4)], [[], [], ["small"], [
    "small",
  ]]);
  fanOut.progress(state, { handled: 1, others: [] }); // there is room again
  assert.deepEqual([publish(5), publish(6), publish(7)], [[], ["small"], ["small"]]);
  assert.equal(state.evicted.length, 0);
  assert.deepEqual(publish(8), ["small"]);
  assert.deepEqual(state.evicted, [{ key: "small", cause: "no-room", at: 8 }]);
  assert.equal(fanOut.subscriberCount, 1);
});

test("FanOut: a batch that no reader has room for is only accepted if it is forced", () => {
  const fanOut = new FanOut("b");
  const state = attach(fanOut, "s", reader("r", 1));
  const all = [batch(1), batch(2), batch(3)];
  assert.equal(fanOut.publish(state, all, false, 0).results.length, 1);
  assert.equal(fanOut.publish(state, all.slice(1), false, 0).results.length, 0);
  assert.deepEqual(fanOut.publish(state, all.slice(1), true, 0).results.map(({ full }) => full), [
    ["r"],
    ["r"],
  ]);
});

test("FanOut: a batch that is sent again, since its answer was lost, is added once", () => {
  const fanOut = new FanOut("b");
  const state = attach(fanOut, "s", reader("r"));
  const first = fanOut.publish(state, [batch(1), batch(2)], false, 0);
  assert.deepEqual(fanOut.publish(state, [batch(1), batch(2)], false, 0), first);
  assert.equal(fanOut.end, 2);
});

const decisions: Readonly<
  Record<string, readonly [PublishMode, readonly string[], number, number]>
> = {
  "wait-all, all succeed": ["wait-all", [], 2, 0],
  "wait-all, one fails": ["wait-all", ["a"], 1, 1],
  "wait-any, one fails": ["wait-any", ["a"], 1, 1],
  "wait-any, all fail": ["wait-any", ["a", "b"], 0, 2],
  "best-effort, all fail": ["best-effort", ["a", "b"], 0, 2],
};

for (const [name, [mode, failed, delivered, failures]] of Object.entries(decisions)) {
  test(`FanOut decides ${name}`, () => {
    const fanOut = new FanOut("b");
    const state = attach(fanOut, "s", reader("a"), reader("b"));
    fanOut.publish(state, [batch(1, mode)], false, 0);
    assert.equal(state.outcomes.length, 0);
    handled(fanOut, state, 1, ...failed);
    const [outcome] = state.outcomes;
    assert.equal(outcome?.delivered, delivered);
    assert.equal(outcome?.failedSubscribers.length, failures);
    assert.equal(outcome?.subscriberCount, 2);
  });
}

test("FanOut: the outcomes of a thousand messages are split into deliveries that fit small links", () => {
  const fanOut = new FanOut("b");
  const state = attach(fanOut, "s");
  for (let seq = 1; seq <= 1_000; seq++) fanOut.publish(state, [batch(seq, "wait-all")], false, 0);
  const told: number[] = [];
  for (let next = fanOut.next(state, true); next !== undefined && told.length < 9;) {
    told.push(next.outcomes.length);
    state.delivered(next);
    next = next.isLast ? undefined : fanOut.next(state, true);
  }
  assert.deepEqual(told, [512, 488]);
});

test("FanOut: wait-any is decided by the first success, and late failures still count", () => {
  const fanOut = new FanOut("b");
  const one = attach(fanOut, "s", reader("fast"));
  const other = attach(fanOut, "t", reader("slow"));
  for (const seq of [1, 2, 3]) {
    fanOut.publish(one, [batch(seq, "wait-any")], false, 0);
    handled(fanOut, one, seq);
    assert.equal(one.outcomes.length, seq);
  }
  for (const position of [1, 2, 3]) handled(fanOut, other, position, "slow");
  assert.deepEqual(other.evicted, [{ key: "slow", cause: "failures", at: 3 }]);
});

test("FanOut: lost readers count as failed, and publishers get their answers", () => {
  const fanOut = new FanOut("b");
  const [one, other] = [attach(fanOut, "s"), attach(fanOut, "t", reader("r"))];
  fanOut.publish(one, [batch(1, "wait-all")], false, 0);
  fanOut.detach(other.session);
  assert.deepEqual(one.outcomes.map(({ failedSubscribers }) => failedSubscribers), [["r"]]);
});

test("FanOut: a lost reader that comes back in time does not count as failed", () => {
  const fanOut = new FanOut("b");
  const [one, other] = [attach(fanOut, "s", reader("a")), attach(fanOut, "t", reader("b"))];
  fanOut.publish(one, [batch(1, "wait-all")], false, 0);
  fanOut.detach(other.session);
  const before = { broker: "b", received: 0, listeners: 2 };
  const readers = [{ ...reader("b"), handled: 0 }];
  const back = fanOut.attach({ session: "t", desk: undefined, nodeId: "n", readers, before }, 0);
  for (const state of [one, back]) handled(fanOut, state, 1);
  const [outcome] = one.outcomes;
  assert.deepEqual([outcome?.delivered, outcome?.failedSubscribers], [2, []]);
});

// Promise in reference/queues.md: A change of broker loses nothing
test("FanOut: publishers that wait are answered when the readers of the last broker have come", () => {
  const fanOut = new FanOut("new");
  const before = { broker: "old", received: 5, listeners: 2 };
  const come = (session: string, key: string, now: number) => {
    const readers = [{ ...reader(key), handled: 5 }];
    return fanOut.attach({ session, desk: undefined, nodeId: "n", readers, before }, now);
  };
  const one = come("s", "a", 0);
  fanOut.publish(one, [batch(1, "wait-all")], false, 0);
  handled(fanOut, one, 1);
  assert.ok(fanOut.hasAbsent);
  assert.equal(one.outcomes.length, 0);
  const other = come("t", "b", HISTORY_MS);
  assert.ok(!fanOut.hasAbsent);
  assert.equal(fanOut.next(other, false)?.batches.length, 1);
  handled(fanOut, other, 1);
  assert.equal(one.outcomes[0]?.delivered, 2);
  assert.equal(fanOut.next(come("u", "c", HISTORY_MS + 1), false)?.batches.length, undefined);
});

test("FanOut: publishers wait for the last broker's readers, even after new readers have begun", () => {
  const fanOut = new FanOut("new");
  fanOut.gather({ broker: "old", listeners: 1 });
  const one = attach(fanOut, "s", reader("new"));
  fanOut.publish(one, [batch(1, "wait-all")], false, 0);
  handled(fanOut, one, 1);
  assert.equal(one.outcomes.length, 0);
  const before = { broker: "old", received: 5, listeners: 1 };
  const readers = [{ ...reader("moved"), handled: 5 }];
  const other = fanOut.attach({ session: "t", desk: undefined, nodeId: "n", readers, before }, 0);
  handled(fanOut, other, 1);
  assert.equal(one.outcomes[0]?.delivered, 2);
});

/** What can happen to a topic of three nodes. */
type Step =
  /** A session publishes some messages. */
  | { readonly kind: "publish"; readonly session: number; readonly count: number }
  /** A session gets a delivery; its answer may be lost. */
  | { readonly kind: "tell"; readonly session: number; readonly isLost: boolean }
  /** A session loses the broker, and attaches again, to the same one or a new one. */
  | { readonly kind: "return"; readonly session: number }
  | { readonly kind: "move" };

const session = fc.integer({ min: 0, max: 2 });
const steps: fc.Arbitrary<Step[]> = fc.array(
  fc.oneof(
    {
      arbitrary: fc.record({
        kind: fc.constant("publish"),
        session,
        count: fc.integer({ min: 1, max: 5 }),
      }),
      weight: 4,
    },
    {
      arbitrary: fc.record({ kind: fc.constant("tell"), session, isLost: fc.boolean() }),
      weight: 6,
    },
    { arbitrary: fc.record({ kind: fc.constant("return"), session }), weight: 1 },
    { arbitrary: fc.record({ kind: fc.constant("move") }), weight: 1 },
  ) as fc.Arbitrary<Step>, // the types of the constants are lost
  { maxLength: 60 },
);

test("FanOut and SessionReaders: whatever is lost or moved, every reader gets all messages once and in order", async () => {
  await fc.assert(fc.property(steps, async (steps) => {
    const nodes = [0, 1, 2].map((index) => new Node(index));
    let broker = new FanOut("0");
    for (const node of nodes) await node.comeTo(broker);
    for (const [index, step] of steps.entries()) {
      if (step.kind === "move") broker = new FanOut(String(index + 1));
      if (step.kind === "move") { for (const node of nodes) await node.comeTo(broker); }
      else if (step.kind === "publish") nodes[step.session]?.publish(step.count);
      else if (step.kind === "tell") await nodes[step.session]?.hear(step.isLost);
      else await nodes[step.session]?.comeTo(broker);
    }
    for (const node of nodes) while (await node.hear(false));
    const total = nodes.map(({ published }) => published);
    for (const { heard } of nodes) {
      for (const [from, count] of total.entries()) {
        const got = heard.filter(([one]) => one === from).map(([, seq]) => seq);
        assert.deepEqual(got, Array.from({ length: count }, (_, at) => at + 1));
      }
    }
  }));
});

/** A session without a network, which keeps its messages until they are settled. */
class Node {
  readonly heard: (readonly [from: number, seq: number])[] = [];
  published = 0;
  readonly #index: number;
  readonly #readers = new SessionReaders(() => {});
  #fanOut: FanOut = new FanOut("none");
  #state: SessionState | undefined = undefined;
  #kept: { readonly batch: PublishedBatch; readonly end: number }[] = [];

  constructor(index: number) {
    this.#index = index;
    const handle = (said: unknown) => {
      this.heard.push(said as readonly [number, number]);
      return false;
    };
    const owner = {
      readerId: `r${index}`,
      capacity: 1_000,
      handle,
      missedMessages() {},
      droppedMessages() {},
      ended() {},
    };
    this.#readers.add(new Inbox(`k${index}`, owner, 0));
  }

  async comeTo(fanOut: FanOut): Promise<void> {
    while (this.#state !== undefined && fanOut !== this.#fanOut && await this.hear(false));
    if (fanOut === this.#fanOut) fanOut.detach(`s${this.#index}`);
    const known = this.#readers.attachment();
    this.#fanOut = fanOut;
    const state = fanOut.attach(
      { session: `s${this.#index}`, desk: undefined, nodeId: "n", ...known },
      0,
    );
    this.#state = state;
    this.#readers.attached({ broker: fanOut.id, next: state.next, end: fanOut.end }, known.readers);
    const again = this.#kept;
    this.#kept = [];
    for (const { batch } of again) this.#send(batch);
  }

  publish(count: number): void {
    const records = new RecordWriter(0);
    const seq = this.published + 1;
    for (let index = 0; index < count; index++) records.add([this.#index, ++this.published]);
    this.#send({ seq, count, bytes: records.take() });
  }

  async hear(isLost: boolean): Promise<boolean> {
    const state = this.#state as SessionState; // it is attached
    const delivery: Delivery | undefined = this.#fanOut.next(state, false);
    if (delivery === undefined) return false;
    assert.ok(this.#readers.accept(delivery, 0));
    if (!isLost) state.delivered(delivery);
    for (const inbox of this.#readers.inboxes) if (inbox.hasWork) await inbox.run(() => {});
    this.#fanOut.progress(state, this.#readers.progress());
    const { settled } = this.#fanOut;
    this.#kept = this.#kept.filter(({ end }) => end > settled);
    return true;
  }

  #send(batch: PublishedBatch): void {
    const { results } = this.#fanOut.publish(this.#state as SessionState, [batch], true, 0);
    this.#kept.push({ batch, end: results[0]?.end ?? 0 });
  }
}

test("FanOut deletes old messages, but not before their readers have handled them", () => {
  const fanOut = new FanOut("b");
  const state = attach(fanOut, "s", reader("r"));
  const kept = () => {
    const before = { broker: "b", received: 0, listeners: 0 };
    const back = fanOut.attach({ session: "t", desk: 0, nodeId: "n", readers: [], before }, 0);
    return fanOut.end - back.next;
  };
  for (const seq of [1, 2, 3]) fanOut.publish(state, [batch(seq)], false, seq * 1_000);
  state.delivered(fanOut.next(state, false)!);
  handled(fanOut, state, 1);
  assert.equal(kept(), 3);
  assert.equal(fanOut.expire(HISTORY_MS + 2_000), 1_000);
  assert.equal(kept(), 2);
  handled(fanOut, state, 3);
  assert.equal(kept(), 1);
  assert.equal(fanOut.expire(HISTORY_MS + 3_000), undefined);
  assert.equal(kept(), 0);
});
