/** What each contestant does, as a producer in one process and as a worker in another. */

import { setTimeout as sleep } from "node:timers/promises";

export const LIST = 1_000;
export const IN_FLIGHT = 64;
export const CONCURRENCY = 50;
const TEXT = "x".repeat(180);

export interface Task {
  readonly id: number;
  readonly text: string;
}

/** An open queue that deletes finished jobs. */
export interface Contestant {
  put(task: Task): Promise<unknown>;
  putList(tasks: Task[]): Promise<unknown>;
  /** How many jobs are stored as unfinished. */
  left(): Promise<number>;
  /** Starts a worker, and returns the function that stops it. */
  work(handle: (task: Task) => void): Promise<() => Promise<unknown>>;
}

/**
 * The commands. The first four take a number of jobs, and return jobs a second. With the others, a
 * bench times several workers itself.
 */
export function workload(
  queue: () => Contestant,
): Record<string, (jobs: number) => Promise<unknown>> {
  let ids = 0;
  let runs = 0;
  let stop = (): unknown => undefined;
  const task = () => ({ id: ids++, text: TEXT });
  return {
    putEach: (jobs) =>
      rate(jobs, async () => {
        for (let done = 0; done < jobs; done++) await queue().put(task());
      }),
    putAtOnce: (jobs) =>
      rate(jobs, async () => {
        const last = ids + jobs;
        await Promise.all(Array.from({ length: IN_FLIGHT }, async () => {
          while (ids < last) await queue().put(task());
        }));
      }),
    putLists: (jobs) =>
      rate(jobs, async () => {
        for (let done = 0; done < jobs; done += LIST) {
          await queue().putList(Array.from({ length: LIST }, task));
        }
      }),
    drain: (jobs) => drain(queue(), jobs),
    left: () => queue().left(),
    async startWork() {
      runs = 0;
      stop = await queue().work(() => void runs++);
    },
    async stopWork() {
      await stop();
      return runs;
    },
  };
}

/** Ends when each job has run once, and the queue has stored that. */
async function drain(queue: Contestant, jobs: number): Promise<number> {
  const [seen, all] = [new Set<number>(), Promise.withResolvers<void>()];
  let [runs, stop] = [0, (): unknown => undefined];
  const perSecond = await rate(jobs, async () => {
    stop = await queue.work(({ id, text }) => {
      if (text === TEXT) seen.add(id);
      if (++runs === jobs) all.resolve();
    });
    await all.promise;
    while (await queue.left() > 0) await sleep(1);
  });
  await stop();
  if (runs === jobs && seen.size === jobs) return perSecond;
  throw new Error(`Cannot use the result: ${seen.size} of ${jobs} jobs ran, in ${runs} runs`);
}

async function rate(jobs: number, work: () => Promise<void>): Promise<number> {
  const began = performance.now();
  await work();
  return jobs / (performance.now() - began) * 1_000;
}
