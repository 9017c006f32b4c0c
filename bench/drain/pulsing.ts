/** A node of the drain bench. The producer and the worker each own two of four buckets. */

import * as pul from "../../mod.ts";
import { obey } from "../workflows/commands.ts";
import { CONCURRENCY, type Contestant, type Task, workload } from "./workload.ts";

let system: pul.ActorSystem;
let queue: Contestant;

await obey({
  ...workload(() => queue),
  async listen(seeds: string[]) {
    const gossip = { preset: "wan" } as const; // nobody is dead because the disk is slow
    return (system = await pul.actorSystem({
      storage: "memory",
      addr: "127.0.0.1:0",
      seeds,
      gossip,
    })).addr;
  },
  async open(storage: pul.QueueStorageOptions, given?: string) {
    const name = given ?? await evenName();
    const retention = { deleteConsumed: true };
    const writer = await system.queue.write<Task>(name, { ...storage, retention });
    queue = {
      put: (task) => writer.put(task),
      putList: (tasks) => writer.put(tasks),
      left: async () => (await writer.stats()).groups.workers?.lag ?? Infinity,
      async work(handle) {
        const worker = await system.queue.work(name, handle, { concurrency: CONCURRENCY });
        return () => worker.close();
      },
    };
    return name;
  },
});

/** Buckets are placed by a hash of the queue's name and of random node ids. */
async function evenName(): Promise<string> {
  for (let index = 0; index < 1_000; index++) {
    await using probe = await system.queue.write(`jobs${index}`, { backend: "memory" });
    const buckets = Object.values((await probe.stats()).buckets);
    await system.queue.remove(probe.queue);
    if (buckets.filter(({ nodeId }) => nodeId === system.nodeId).length === 2) return probe.queue;
  }
  throw new Error("Cannot place the buckets: the two nodes have not joined");
}
