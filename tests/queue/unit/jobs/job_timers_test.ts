/** The timers of a worker, on a clock of their own. */

import assert from "node:assert/strict";
import * as pul from "../../../../mod.ts";
import { HeldLeases } from "../../../../lib/services/queue/workers/held_leases.ts";
import type { HolderCalls } from "../../../../lib/services/queue/workers/holder_calls.ts";
import { hostOf } from "../../../../lib/actors/system/services/service_host.ts";
import { type Clock, systemClock, type Timer } from "../../../../lib/base/platform/clock.ts";
import { test } from "../../../harness.ts";
import { jobCluster } from "../../job_cluster.ts";

test("the timeout of a hanging job does not keep the process alive after its shutdown", async () => {
  const timeoutMs = 3_456_789;
  const timeouts = new Set<Timer>();
  const clock: Clock = {
    ...systemClock,
    setTimer(callback, delayMs) {
      if (delayMs !== timeoutMs) return systemClock.setTimer(callback, delayMs);
      const timer = { cancel: () => void timeouts.delete(timer) };
      timeouts.add(timer);
      return timer;
    },
  };
  await using system = await pul.actorSystem({ clock, logger: pul.silentLogger });
  await (await system.queue.write("q")).put({ id: 1 });
  const began = Promise.withResolvers<void>();
  const hang = () => new Promise(() => began.resolve());
  const worker = await system.queue.work("q", hang, { timeoutMs });
  await began.promise;
  assert.equal(timeouts.size, 1);
  await worker.close({ timeoutMs: 1 });
  assert.equal(timeouts.size, 0);
});

test("under an older owner, a job that is postponed and times out still waits for its delay", async () => {
  await using at = await jobCluster("memory");
  const host = hostOf(at.cluster.at(0).system);
  const holder = { host, leaseMs: 60_000, ended: host.ended };
  const call = () => Promise.resolve([{ refused: [], lost: [] }, 0]);
  const channel = { holder, call, client: { name: { queue: "q", bucketId: 0 } } };
  const leases = new HeldLeases(channel as unknown as HolderCalls, () => {}, () => false);
  const jobs = [{ offset: 0, bytes: new Uint8Array(), putAt: 0, attempt: 1 }];
  const [job] = leases.add({ jobs, hasMore: false }, 0, host.clock.now());
  job!.lost.abort(new Error("timed out"));
  await job!.settle({ kind: "unused", delayMs: 5_000 });
  await at.cluster.advance(4_000);
  assert.equal(leases.size, 1);
  await at.cluster.advance(2_000);
  assert.equal(leases.size, 0);
});
