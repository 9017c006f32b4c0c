/** What outlives a job's handler keeps of the job. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import * as pul from "../../../mod.ts";
import { sleep, systemClock } from "../../../lib/base/platform/clock.ts";
import { HeldJob } from "../../../lib/services/queue/workers/held_leases.ts";
import { eventually, test } from "../../harness.ts";
import { collect } from "./collector.ts";

test("a timer or socket that a job's handler leads to does not keep the job's record", async () => {
  await using system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
  const records: WeakRef<object>[] = [];
  const { begin } = HeldJob.prototype;
  using stack = new DisposableStack();
  stack.defer(() => Object.assign(HeldJob.prototype, { begin }));
  HeldJob.prototype.begin = function (now) {
    records.push(new WeakRef(this.leased));
    return begin.call(this, now);
  };
  const writer = await system.queue.write("mails", { numBuckets: 1 });
  await writer.put(Array.from({ length: 100 }, (_, id) => ({ id })));
  const kept: unknown[] = []; // the async values, as a timer keeps them
  const worker = await system.queue.work(
    "mails",
    () => void kept.push(AsyncLocalStorage.snapshot()),
  );
  await eventually(() => kept.length === 100);
  await worker.close();
  await sleep(systemClock, 0); // a WeakRef keeps its value until the turn ends
  collect();
  assert.equal(records.length, kept.length);
  assert.ok(records.filter((record) => record.deref() !== undefined).length < 50);
});
