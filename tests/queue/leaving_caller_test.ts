/** A method that passes the records of a quiet queue on to a caller who leaves. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";

type Pass = (reader: pul.QueueReader<object>) => AsyncIterable<unknown>;

const waitIn = (method: "get" | "take"): Pass =>
  async function* (reader) {
    while (true) yield* await reader[method]({ wait: true });
  };

const WAYS: Record<string, [pul.QueueReadOptions, "get" | "take", Pass]> = {
  "a loop": [{}, "get", (reader) => reader],
  "a loop in a group": [{ group: "pages" }, "get", (reader) => reader],
  "a reader": [{}, "get", waitIn("get")],
  "a reader of a group": [{ group: "pages" }, "get", waitIn("get")],
  "a reader of jobs": [{ group: "pages" }, "take", waitIn("take")],
};

for (const [name, [options, method, pass]] of Object.entries(WAYS)) {
  test(`${name} that waits for records in a method ends when the caller leaves`, async () => {
    await using system = await pul.actorSystem({ storage: "memory" });
    await using writer = await system.queue.write("orders", { numBuckets: 1 });
    let hasEnded = false;
    const shop = await system.spawnClass(
      class Shop {
        async *orders(): AsyncGenerator<unknown> {
          try {
            await using reader = await system.queue.read("orders", options);
            yield* pass(reader);
          } finally {
            hasEnded = true;
          }
        }
      },
    );
    await writer.put({ id: 1 });
    const stream = shop.orders();
    await stream.next();
    const waiting = stream.next();
    await writer.stats();
    await Promise.all([stream.cancel(), waiting]);
    await eventually(() => hasEnded);
    await using next = await system.queue.read("orders", options);
    assert.equal((await next[method]({ wait: true })).length, 1);
  });
}

test("the signal of queue.read ends only the opening, so it may be a timeout", async () => {
  await using system = await pul.actorSystem({ storage: "memory" });
  await using writer = await system.queue.write("orders");
  const opening = new AbortController();
  await using reader = await system.queue.read("orders", { signal: opening.signal });
  opening.abort();
  await writer.put({ id: 1 });
  assert.deepEqual(await reader.get({ wait: true }), [{ id: 1 }]);
});

test("a kill ends the loop of a running method, but not one that a method has left behind", async () => {
  await using system = await pul.actorSystem({ storage: "memory" });
  await using writer = await system.queue.write("orders", { numBuckets: 1 });
  await writer.put([{ id: 1 }, { id: 2 }]);
  const seen = { running: 0, left: 0 };
  const killed = Promise.withResolvers<void>();
  const loops: Promise<unknown>[] = [];
  async function loop(name: keyof typeof seen, reader: AsyncIterable<unknown>): Promise<void> {
    for await (const _ of reader) {
      seen[name]++;
      await killed.promise;
    }
  }
  await using running = await system.queue.read("orders");
  await using left = await system.queue.read("orders");
  const shop = await system.spawnClass(
    class Shop {
      leave() {
        loops.push(loop("left", left));
      }
      async run() {
        loops.push(loop("running", running).catch((error) => error));
        await loops[1];
      }
    },
  );
  await shop.leave();
  shop.run().catch(() => {});
  await eventually(() => seen.running === 1);
  await shop.$kill();
  killed.resolve();
  assert.ok(pul.isPulsingError(await loops[1], "call-interrupted"));
  await eventually(() => seen.left === 2);
  assert.equal(seen.running, 1);
});
