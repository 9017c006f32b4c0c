/** A tell to an entity that has resolved is handled, whatever refuses other messages. */

import assert from "node:assert/strict";
import { TestCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { test } from "../harness.ts";

/** The second of two nodes sends to an entity on the first. */
async function start(limits: Partial<pul.Limits> = {}) {
  const options = { logger: pul.silentLogger, storage: "memory", limits };
  const cluster = await TestCluster.start(2, options);
  const [host, sender] = [cluster.at(0).system, cluster.at(1).system];
  const handled: number[] = [];
  const accepted: number[] = [];
  class Log {
    state = {};
    note(id: number): void {
      handled.push(id);
    }
    async pause(ms: number): Promise<void> {
      await new Promise((resolve) => setTimeout(resolve, ms));
    }
  }
  pul.entity(Log, { name: "Log", system: host });
  const log = pul.entity<typeof Log>("Log").at("key", { system: sender });
  await cluster.run(log.pause(0));
  const tell = (id: number, key = "key") => {
    const to = pul.entity<typeof Log>("Log").at(key, { system: sender });
    pul.tell(to).note(id).then(() => accepted.push(id), () => {});
  };
  const dispose = () => cluster[Symbol.asyncDispose]();
  return { cluster, Log, sender, log, tell, handled, accepted, [Symbol.asyncDispose]: dispose };
}

test("a node that shuts down accepts only the tells that their entity gets", async () => {
  await using all = await start();
  const { cluster, handled, accepted } = all;
  pul.entity(all.Log, { name: "Log", system: all.sender }); // its keys move during the shutdown
  await cluster.advance(2_000);
  cluster.delay({ minMs: 20, maxMs: 20 });
  all.tell(0);
  const stopped = all.sender.shutdown();
  for (let id = 1; id < 1_000 && cluster.at(1).state === "running"; id++) {
    all.tell(id, `key-${id % 8}`);
    await cluster.advance(10);
  }
  await cluster.run(stopped);
  assert.deepEqual(accepted.filter((id) => !handled.includes(id)), []);
  assert.ok(accepted.includes(0));
});

for (const isWatched of [false, true]) {
  const how = isWatched ? "with an interceptor" : "without an interceptor";
  test(`an entity that has no room for calls takes the tells that have resolved, ${how}`, async () => {
    await using all = await start({ mailboxCapacity: 2, mailboxWaiters: 2 });
    const { cluster, log, handled, accepted } = all;
    if (isWatched) all.sender.use((call, next) => next(call));
    const calls = Promise.allSettled(Array.from({ length: 10 }, () => log.pause(100)));
    for (let id = 0; id < 5; id++) all.tell(id);
    await cluster.run(calls);
    await cluster.advance(1_000);
    assert.deepEqual({ accepted, handled }, { accepted: [0, 1], handled: [0, 1] });
  });
}
