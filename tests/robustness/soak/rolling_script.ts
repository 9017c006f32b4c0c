/** A worker of the rolling restart: answers calls and streams, and works on the jobs of a queue. */

import { joinTestCluster } from "../../../lib/testing/mod.ts";
import { DONE, type Job, JobLog, JOBS, ROLLING_OPTIONS, Worker } from "./rolling_service.ts";

const system = await joinTestCluster(ROLLING_OPTIONS);
await system.spawnClass(Worker, { name: "worker" });
await system.spawnClass(Worker, { name: "worker-in-thread", placement: "worker" });
const log = (await system.resolve(DONE, { timeoutMs: 60_000 })).asType(JobLog);
const jobs = await system.queue.read<Job>(JOBS, { group: "workers" });
for await (const { id } of jobs) {
  await new Promise((resolve) => setTimeout(resolve, 20));
  await log.done(id, system.nodeId);
  await jobs.commit();
}
