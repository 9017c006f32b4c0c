/** A method that passes the records of a quiet queue on to a caller who leaves. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";

const WAYS = {
  "a reader": [{}, "get"],
  "a reader of a group": [{ group: "pages" }, "get"],
  "a reader of jobs": [{ group: "pages" }, "take"],
} as const;

for (const [name, [options, method]] of Object.entries(WAYS)) {
  test(`${name} that waits with the signal of its call ends when the caller leaves`, async () => {
    await using system = await pul.actorSystem({ storage: "memory" });
    await using writer = await system.queue.write("orders", { numBuckets: 1 });
    let hasEnded = false;
    const shop = await system.spawnClass(
      class Shop {
        async *orders(): AsyncGenerator<unknown> {
          const { signal } = pul.context();
          try {
            await using reader = await system.queue.read("orders", { ...options, signal });
            while (true) yield* await reader[method]({ wait: true, signal });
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
