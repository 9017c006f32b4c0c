/** A node that owns a queue with removed jobs. Today and the releases run this same file. */

import type { ActorSystem } from "../../../mod.ts";
import { startSystem } from "./package.ts";

/** What tests let the node do. */
export interface RemovingHost {
  readonly system: ActorSystem;
  /** Takes and finishes the due jobs of the queue "q", and returns their ids. */
  drain(): Promise<string[]>;
}

/** What `startNode` calls. */
export async function start(storage: string): Promise<RemovingHost> {
  const system = await startSystem({ storage });
  return { system, drain: () => drain(system) };
}

export async function drain(system: ActorSystem): Promise<string[]> {
  await using reader = await system.queue.read("q", { group: "workers" });
  const jobs = await reader.take();
  await Promise.all(jobs.map((job) => job.ack()));
  return jobs.map(({ jobId }) => jobId);
}
