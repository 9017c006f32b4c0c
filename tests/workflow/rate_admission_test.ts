/** The decisions of a rate limit on its stored line, with the time as a parameter. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { Admission, type RateState } from "../../lib/services/workflow/rates/admission.ts";
import type { RateAsk } from "../../lib/services/workflow/rates/rate_messages.ts";
import { RateWindow } from "../../lib/services/workflow/rates/rate_window.ts";
import { type QueuedStep, StoredLine } from "../../lib/services/workflow/rates/stored_line.ts";
import { TurnOrder } from "../../lib/services/workflow/rates/turn_order.ts";
import { test } from "../harness.ts";
import * as fc from "../tools/properties.ts";

const PER_MS = 60_000;
/** After this time, a permit that was never reported has left the window. */
const EMPTY_MS = 2 * PER_MS;

/** What the next call of a `Limit` does. A function cannot be an argument of a call. */
let work: (limit: Limit) => Promise<unknown>;

class Limit {
  state: RateState = { usage: [], heldUntil: 0, turns: [], waiting: 0, lastPlace: 0 };
  line = pul.storedMap<unknown>();

  async run(): Promise<void> {
    await work(this);
  }
}

/** The stored fields of a limit in a real entity. */
class Desk implements AsyncDisposable {
  rule = { name: "api", count: 0, tokens: Infinity, perMs: PER_MS };
  now = 0;
  /** The reservations that the last transaction has made. */
  called: QueuedStep[] = [];
  readonly #system: pul.ActorSystem;
  readonly #run: () => Promise<void>;

  static async open(): Promise<Desk> {
    return new Desk(await pul.actorSystem({ storage: "memory", logger: pul.silentLogger }));
  }

  constructor(system: pul.ActorSystem) {
    const limit = pul.entity(Limit, { name: "Limit", system }).at("window");
    this.#system = system;
    this.#run = () => limit.run();
  }

  async inCall<T>(body: (limit: Limit) => T | Promise<T>): Promise<T> {
    let result!: T;
    work = async (limit) => result = await body(limit);
    await this.#run();
    return result;
  }

  update<T>(change: (admission: Admission) => T | Promise<T>): Promise<T> {
    return this.inCall(async ({ state, line: map }) => {
      const window = new RateWindow(this.rule, state, this.now);
      const line = new StoredLine(map, state);
      const admission = new Admission({ state, line, window, perMs: PER_MS });
      await admission.expire();
      const result = await change(admission);
      this.called = await admission.reserve();
      Object.assign(state, window.stored);
      return result;
    });
  }

  /** Asks for a step of each key. */
  ask(keys: Iterable<string>, fields: Partial<RateAsk> = {}): Promise<string[]> {
    return this.update(async (admission) => {
      const kinds = [];
      for (const key of keys) kinds.push((await admission.answer(askOf(key, fields))).kind);
      return kinds;
    });
  }

  /** Lets a called step ask. */
  async come({ key, place }: QueuedStep, tokens = 0): Promise<string | undefined> {
    return (await this.ask([key], { place, isCalled: true, tokens }))[0];
  }

  /** Empties the window, gives it a `count`, and returns the runs that are called. */
  async open(count: number): Promise<string> {
    this.now += EMPTY_MS;
    this.rule.count = count;
    await this.update(() => {});
    return this.calledRuns;
  }

  get calledRuns(): string {
    return this.called.map(({ waiter }) => waiter.run.id).join("");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#system.shutdown();
  }
}

function askOf(key: string, fields: Partial<RateAsk>): RateAsk {
  const waiter = { run: { workflow: "w", id: key }, step: "call#1" };
  return { waiter, key, priority: 0, tokens: 0, place: undefined, isCalled: false, ...fields };
}

test("the stored line and a node's requests have the order of a plain round-robin", async () => {
  await using desk = await Desk.open();
  const key = fc.constantFrom("", "a", "a/", 'a"/0', "\ud800", "b");
  const rank = fc.record({ key, priority: fc.constantFrom(0, 1, 9) });
  const round = fc.record({ added: fc.array(rank, { maxLength: 30 }), taken: fc.nat(25) });
  const property = fc.asyncProperty(fc.array(round, { maxLength: 6 }), async (rounds) => {
    const order = new TurnOrder<QueuedStep>();
    const queues: QueuedStep[][] = [];
    let place = 0;
    const takeNext = (): QueuedStep[] => {
      const top = Math.max(...queues.map(([first]) => first!.priority));
      const index = queues.findIndex(([first]) => first!.priority === top);
      const [queue = []] = queues.splice(index, 1);
      if (queue.length > 1) queues.push(queue.slice(1));
      return queue.slice(0, 1);
    };
    for (const { added, taken } of [...rounds, { added: [], taken: 200 }]) {
      await desk.inCall(async ({ state, line: map }) => {
        const line = new StoredLine(map, state);
        for (const { key, priority } of added) {
          place++;
          const step = { waiter: askOf("r", {}).waiter, key, priority, place, tokens: place };
          const own = queues.find(([first]) => first!.key === key && first!.priority === priority);
          if (own === undefined) queues.push([step]);
          else own.push(step);
          order.add(step, step);
          await line.add(step);
        }
        const expected = Array.from({ length: taken }, takeNext).flat();
        const got: QueuedStep[] = [];
        await line.take(256, (step) => got.length < taken && got.push(step) > 0);
        assert.deepEqual(got, expected);
        assert.deepEqual(order.first(taken), expected);
        for (const step of expected) order.delete(step, step);
      });
    }
    await desk.inCall(async ({ state, line }) => {
      assert.deepEqual(await Array.fromAsync(line.entries()), []);
      assert.deepEqual([state.waiting, state.lanes?.length ?? 0], [0, 0]);
    });
  });
  await fc.assert(property, { numRuns: 40 });
});

test("the reservations and the line of 0.7.0 are served first, in their order", async () => {
  await using desk = await Desk.open();
  const waiter = (id: string) => askOf(id, {}).waiter;
  await desk.inCall(({ state, line }) => {
    const turns = [{ waiter: waiter("w"), place: 1, until: PER_MS }];
    Object.assign(state, { turns, waiting: 3, lastPlace: 4 });
    for (const [at, id] of [..."xyz"].entries()) line.set(`000000000000000${at + 2}`, waiter(id));
  });
  desk.rule.count = 1;
  assert.deepEqual(await desk.ask("U", { priority: 9 }), ["wait"]);
  assert.deepEqual(await desk.ask("y", { place: 3 }), ["wait"]); // it asks again by itself
  assert.deepEqual(await desk.ask("w", { place: 1, isCalled: true }), ["permit"]);
  assert.equal(await desk.open(2), "xy");
  assert.equal(await desk.open(9), "zU");
});

test("a step of 0.7.0 whose tokens do not fit stays first, and is not called in vain", async () => {
  await using desk = await Desk.open();
  desk.rule = { ...desk.rule, count: 9, tokens: 1_000 };
  await desk.ask("a", { tokens: 600 });
  await desk.inCall(({ state, line }) => {
    state.waiting = 1;
    line.set("0000000000000007", askOf("x", {}).waiter);
  });
  await desk.ask("b");
  assert.equal(await desk.come(desk.called[0]!, 600), "wait");
  assert.equal(desk.calledRuns, "");
});

test("a limit calls only as many steps as its tokens admit", async () => {
  await using desk = await Desk.open();
  desk.rule.tokens = 1_000;
  await desk.ask("abcdefgh", { tokens: 300 });
  assert.equal(await desk.open(500), "abc");
  assert.equal(await desk.come(desk.called[0]!, 300), "permit");
  assert.equal(desk.calledRuns, "");
});

test("a permit that is not used gives its tokens back", () => {
  const rule = { name: "api", count: 9, tokens: 1_000, perMs: PER_MS };
  const window = new RateWindow(rule, { usage: [], heldUntil: 0 }, 0);
  const permit = window.grant(600);
  assert.equal(window.admits(600, { steps: 0, tokens: 0 }), false);
  window.apply({ used: [], unused: [permit], tokens: 0, holdMs: 0 });
  assert.deepEqual(window.stored.usage, []);
});

test("an urgent step takes reserved room, and the key that loses it keeps its turn", async () => {
  await using desk = await Desk.open();
  await desk.ask("abb");
  assert.equal(await desk.open(1), "a");
  const [reserved] = desk.called;
  assert.deepEqual(await desk.ask("U", { priority: 1 }), ["permit"]);
  assert.equal(await desk.come(reserved!), "wait");
  assert.equal(await desk.open(3), "abb");
});

test("a cancelled backlog holds up another key for a bounded number of calls", async () => {
  await using desk = await Desk.open();
  await desk.ask("a".repeat(200) + "b");
  await desk.open(1);
  let calls = 0;
  for (; desk.calledRuns === "a"; calls++) {
    await desk.update((admission) => admission.dismiss(desk.called[0]!.place));
  }
  assert.deepEqual([calls, desk.calledRuns], [65, "b"]);
});

test("a late step takes over a reservation of its own key, or one that is not used", async () => {
  await using desk = await Desk.open();
  await desk.ask("aaabc");
  await desk.open(1);
  const [first] = desk.called;
  assert.equal(await desk.open(3), "bca");
  assert.equal(await desk.come(first!), "permit");
  const late = { ...first!, key: "d", place: -1 };
  assert.equal(await desk.come(late), "wait");
  desk.now += 1_000;
  assert.equal(await desk.come({ ...late, place: -2 }), "permit");
});

test("the key of a late step goes first only after another turn has gone unused", async () => {
  await using desk = await Desk.open();
  await desk.ask("bcd");
  await desk.ask("a", { place: 0, isCalled: true });
  assert.equal(await desk.open(1), "b");
  assert.equal(await desk.come(desk.called[0]!), "permit");
  assert.equal(await desk.open(1), "c");
  assert.equal(await desk.open(1), "a");
});

test("a transaction that fails leaves the line as it was", async () => {
  await using desk = await Desk.open();
  await desk.ask("aab");
  desk.rule.count = 2;
  await assert.rejects(desk.update(async (admission) => {
    await admission.answer(askOf("c", {}));
    await admission.reserve();
    throw new Error("down");
  }));
  assert.equal(await desk.open(9), "aba");
});
