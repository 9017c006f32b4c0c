/** `keepOpen`. Its pauses pass in simulated time. */

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import * as client from "../../lib/client/mod.ts";
import { simulate } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";

const LOST = new pul.PulsingRuntimeError("Cannot read: lost", {
  kind: "node-lost",
  retryable: true,
});

async function* failing<T>(items: readonly T[], error: unknown = LOST): AsyncGenerator<T> {
  yield* items;
  throw error;
}

/** A stream with one item, which is quiet after that. */
function quiet() {
  const source = { isCancelled: false };
  const stream = new ReadableStream<string>({
    start: (controller) => controller.enqueue("first"),
    cancel: () => void (source.isCancelled = true),
  });
  return Object.assign(source, { stream });
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

function simulated(name: string, scenario: Parameters<typeof simulate>[1]): void {
  test(name, async () => void await simulate({ name: "keepOpen", seeds: 1 }, scenario));
}

simulated("keepOpen spreads the readers that have failed together", async (_, run) => {
  await run.start(1);
  for (const { keepOpen } of [pul, client]) {
    const times = new Set<number>();
    const began = performance.now();
    await Promise.all(Array.from({ length: 20 }, () => {
      let opens = 0;
      const again = () => ReadableStream.from([times.add(Math.round(performance.now() - began))]);
      return Array.fromAsync(keepOpen(() => opens++ === 0 ? Promise.reject(LOST) : again()));
    }));
    assert.ok(times.size > 5, `${[...times]}`);
  }
});

simulated("keepOpen gives up an actor that has ended, but waits for a name", async (_, run) => {
  const system = (await run.start(1)).nodes[0]!.system;
  class News {
    async *follow() {
      yield "item";
    }
  }
  const bound = await system.spawnClass(News, { name: "news" });
  const named = (await system.resolve("news")).asType(News);
  await bound.$stop();
  const waiting = pul.keepOpen(() => named.follow()).next();
  const began = performance.now();
  await assert.rejects(pul.keepOpen(() => bound.follow()).next(), { kind: "actor-stopped" });
  const waitedMs = performance.now() - began;
  assert.ok(waitedMs >= 60_000 && waitedMs <= 65_000, `${waitedMs}`);
  await pause(20_000);
  await system.spawnClass(News, { name: "news" });
  assert.equal((await waiting).value, "item");
});

simulated("keepOpen follows a quiet stream that is stopped again and again", async (_, run) => {
  await run.start(1);
  const moved = new pul.PulsingRuntimeError("Cannot read: moved", {
    kind: "actor-stopped",
    retryable: true,
  });
  let opens = 0;
  const stream = pul.keepOpen(async function* () {
    await pause(10_000);
    if (++opens < 10) throw moved;
    yield "item";
  });
  assert.deepEqual(await Array.fromAsync(stream), ["item"]);
});

simulated("keepOpen pauses from 100 ms to 5 s, and anew after an item", async (_, run) => {
  await run.start(1);
  const times: number[] = [];
  const stream = pul.keepOpen(() => {
    const attempt = times.push(performance.now());
    if (attempt === 12) return ReadableStream.from(["last"]);
    if (attempt % 3 === 1) throw LOST;
    return attempt % 3 === 2 ? Promise.reject(LOST) : failing(attempt === 9 ? ["item"] : []);
  });
  assert.deepEqual(await Array.fromAsync(stream), ["item", "last"]);
  const pauses = times.slice(1).map((time, index) => Math.round(time - times[index]!));
  const longest = [100, 200, 400, 800, 1_600, 3_200, 5_000, 5_000, 100, 200, 400];
  assert.ok(longest.every((ms, at) => pauses[at]! >= ms / 2 && pauses[at]! <= ms), `${pauses}`);
});

simulated("keepOpen opens only for a reader that has taken all earlier items", async (_, run) => {
  await run.start(1);
  const items: number[] = [];
  let opens = 0;
  const stream = pul.keepOpen(() => (opens++, failing([items.length, items.length + 1])));
  await pause(1_000);
  assert.equal(opens, 0);
  for await (const item of stream) {
    await pause(10_000);
    if (items.push(item) === 5) break;
  }
  assert.deepEqual(items, [0, 1, 2, 3, 4]);
});

test("keepOpen passes on every error that is not a retryable one of the package", async () => {
  const final = new pul.PulsingRuntimeError("Cannot read: closed", { kind: "stream-closed" });
  for (const error of [final, Object.assign(new Error(), { retryable: true }), "text"]) {
    const thrower = () => {
      throw error;
    };
    for (const open of [() => failing([1], error), () => Promise.reject(error), thrower]) {
      const { signal } = new AbortController();
      const stream = pul.keepOpen<number>(open, { signal });
      await assert.rejects(Array.fromAsync(stream), (thrown) => thrown === error);
      assert.equal((await stream.next()).done, true);
      assert.equal(getEventListeners(signal, "abort").length, 0);
    }
  }
});

test("keepOpen refuses what is no function, no stream or no option", async () => {
  assert.throws(() => pul.keepOpen(quiet().stream as never), TypeError);
  assert.throws(() => pul.keepOpen(() => quiet().stream, { signal: 1 as never }), TypeError);
  assert.throws(() => pul.keepOpen(() => quiet().stream, { timeoutMs: 1 } as never), TypeError);
  for (const result of [undefined, "text", [1], Promise.resolve(1)]) {
    await assert.rejects(pul.keepOpen(() => result as never).next(), TypeError);
  }
});

test("keepOpen opens nothing if its signal has aborted, or it was cancelled", async () => {
  const open = () => assert.fail("opened");
  const aborted = pul.keepOpen(open, { signal: AbortSignal.abort(LOST) });
  await assert.rejects(aborted.next(), (thrown) => thrown === LOST);
  const cancelled = pul.keepOpen(open);
  await cancelled.cancel();
  assert.equal((await cancelled.next()).done, true);
});

test("keepOpen listens to its signal only while it is read", async () => {
  const { signal } = new AbortController();
  const stream = pul.keepOpen(() => ReadableStream.from([1]), { signal });
  const counts = [getEventListeners(signal, "abort").length];
  for await (const _ of stream) counts.push(getEventListeners(signal, "abort").length);
  assert.deepEqual([...counts, getEventListeners(signal, "abort").length], [0, 1, 0]);
});

test("a break from keepOpen waits for the finally block of its stream", async () => {
  let hasEnded = false;
  const stream = pul.keepOpen(async function* () {
    try {
      yield 1;
    } finally {
      await pause(0);
      hasEnded = true;
    }
  });
  for await (const _ of stream) break;
  assert.ok(hasEnded);
});

for (const way of ["return()", "an abort"] as const) {
  /** A stream, and a function that leaves it and checks how a read ends. */
  const leavable = <T>(open: () => AsyncIterable<T> | Promise<AsyncIterable<T>>) => {
    const controller = new AbortController();
    const stream = pul.keepOpen(open, { signal: controller.signal });
    const leave = async (read?: Promise<IteratorResult<T>>) => {
      if (way === "return()") {
        await stream.return();
        assert.equal((await (read ?? stream.next())).done, true);
      } else {
        controller.abort(LOST); // even a retryable reason is final
        await assert.rejects(read ?? stream.next(), (thrown) => thrown === LOST);
      }
      assert.equal(getEventListeners(controller.signal, "abort").length, 0);
    };
    return { stream, leave };
  };

  for (const isRead of [true, false]) {
    test(`${way} cancels the quiet stream of keepOpen ${isRead ? "in" : "between"} reads`, async () => {
      const source = quiet();
      const { stream, leave } = leavable(() => source.stream);
      await stream.next();
      const read = isRead ? stream.next() : undefined;
      await pause(0);
      await leave(read);
      await eventually(() => source.isCancelled);
    });
  }

  test(`${way} ends keepOpen although its generator never goes on`, async () => {
    const { stream, leave } = leavable(async function* () {
      yield await new Promise(() => {});
    });
    const read = stream.next();
    await pause(0);
    await leave(read);
  });

  test(`${way} ends keepOpen while it opens, and cancels the stream that comes late`, async () => {
    const source = quiet();
    const opened = Promise.withResolvers<ReadableStream<string>>();
    const { stream, leave } = leavable(() => opened.promise);
    await leave(stream.next());
    opened.resolve(source.stream);
    await eventually(() => source.isCancelled);
  });

  test(`${way} cancels the call that keepOpen has made before it has answered`, async () => {
    await using system = await pul.actorSystem();
    let signal: AbortSignal | undefined;
    const slow = await system.spawnClass(
      class Slow {
        async open(): Promise<ReadableStream<string>> {
          signal = pul.context().signal;
          await new Promise((resolve) => signal!.addEventListener("abort", resolve));
          return quiet().stream;
        }
        async *items(): AsyncGenerator<string> {
          yield* await this.open();
        }
      },
    );
    const { stream, leave } = leavable(() => slow.items());
    const read = stream.next();
    await eventually(() => signal);
    await leave(read);
    await eventually(() => signal!.aborted);
  });

  simulated(`${way} ends a pause of keepOpen at once`, async (_, run) => {
    await run.start(1);
    let opens = 0;
    const { stream, leave } = leavable(() => (opens++, failing([])));
    const read = stream.next();
    await pause(7_000);
    const before = [opens, performance.now()];
    await leave(read);
    assert.equal(performance.now(), before[1]);
    await pause(10_000);
    assert.equal(opens, before[0]);
  });
}

simulated("keepOpen follows a list through a deploy and a crash", async (_, run) => {
  class Room {
    messages = pul.storedList<number>();
    say(message: number): void {
      this.messages.push(message);
    }
    async *follow(from: number): AsyncGenerator<number> {
      yield* this.messages.follow(from);
    }
  }
  const cluster = await run.start(1);
  const room = pul.entity<typeof Room>("Room").at("lobby", { system: cluster.at(0).system });
  const messages: number[] = [];
  const reading = (async () => {
    for await (const message of pul.keepOpen(() => room.follow(messages.length))) {
      if (messages.push(message) === 3) break;
    }
  })();
  for (const end of ["stop", "kill", undefined] as const) {
    const { system, index } = await cluster.add();
    pul.entity(Room, { name: "Room", system, storagePath: "rooms" });
    await pause(10_000);
    await room.say(index);
    if (end !== undefined) await cluster[end](index);
  }
  await reading;
  assert.deepEqual(messages, [1, 2, 3]);
});
