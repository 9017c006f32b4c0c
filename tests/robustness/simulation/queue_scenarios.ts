/** Queues whose nodes come, go, stand still and lose sight of each other. */

import { QueueCrowd, type Workload } from "./queue_crowd.ts";
import type { Scenario } from "./scenario.ts";
import { Shelf } from "./shelf.ts";
import type { Trial } from "./trial.ts";

/** Nodes that write and read; more make a run longer and show nothing else. */
const MAX_USED = 3;

/** What happens to queues. */
export const QUEUE_SCENARIOS: readonly Scenario[] = [
  ...scenariosOf("queue", 0.5, {
    promise: "what was put is there once, in order, and read without a gap",
    afterPartition: "what was put on whatever side is there once when they have healed",
  }),
  ...scenariosOf("jobs", 0.1, {
    promise: "each job is done or dead, with one lease at a time and no more than its attempts",
    afterPartition: "each job that was put on whatever side is done or dead",
  }),
  ...scenariosOf("short jobs", 0.02, {
    promise:
      "jobs that are fetched ahead are done or dead, with at most one start that does not count",
    afterPartition: "each job that was put on whatever side is done or dead",
  }).slice(0, 1), // in memory, fetching ahead works the same way
];

function scenariosOf(
  workload: Workload,
  share: number,
  { promise, afterPartition }: Readonly<Record<"promise" | "afterPartition", string>>,
): Scenario[] {
  return [
    {
      name: `${workload} on shared storage under kills, freezes and partitions`,
      promise,
      share,
      run: async (trial) => {
        const cluster = await trial.start(trial.size(3));
        const isRunning = (nodeId: string) =>
          trial.indexes.some((index) => {
            return trial.system(index).nodeId === nodeId && cluster.at(index).state !== "killed";
          });
        cluster.delay({ minMs: 1, maxMs: trial.int(2, 200) });
        using shelf = new Shelf(`queue ${trial.seed}`, isRunning);
        const crowd = new QueueCrowd(trial, shelf.options, workload);
        for (const index of trial.some(trial.indexes, MAX_USED)) crowd.start(index);
        await trial.wait(1_000, 3_000);
        for (let faults = trial.int(1, 5); faults > 0; faults--) {
          await strike(trial, crowd);
          await trial.wait(1_000, 40_000);
        }
        await mend(trial);
        await crowd.end({ keeps: "put", isOneLog: true });
      },
    },
    {
      name: `${workload} in memory while nodes join and leave`,
      promise,
      share,
      run: async (trial) => {
        await trial.start(trial.size(2));
        const crowd = new QueueCrowd(trial, {}, workload);
        for (const index of trial.some(trial.indexes, MAX_USED)) crowd.start(index);
        await trial.wait(1_000, 3_000);
        for (let changes = trial.int(1, 6); changes > 0; changes--) {
          const { running } = trial;
          if (running.length > 1 && trial.int(0, 1) === 0) {
            await trial.cluster.stop(trial.pick(running));
          } else crowd.start(await trial.add());
          await trial.wait(0, 3_000);
        }
        await trial.converge();
        await crowd.end({ keeps: "put", isOneLog: true });
      },
    },
    {
      name: `${workload} in memory under freezes and partitions`,
      promise: afterPartition,
      share,
      run: async (trial) => {
        const cluster = await trial.start(trial.size(2));
        cluster.delay({ minMs: 1, maxMs: trial.int(2, 200) });
        const crowd = new QueueCrowd(trial, {}, workload);
        for (const index of trial.some(trial.indexes, MAX_USED)) crowd.start(index);
        await trial.wait(1_000, 3_000);
        for (let faults = trial.int(1, 3); faults > 0; faults--) {
          part(trial);
          await trial.wait(1_000, 60_000);
          if (trial.int(0, 1) === 0) cluster.heal();
        }
        await mend(trial);
        await crowd.end({ keeps: "put", isOneLog: false });
      },
    },
  ];
}

/** All nodes that were not killed are there again, and see each other. */
export async function mend(trial: Trial): Promise<void> {
  for (const { index, state } of trial.cluster.nodes) {
    if (state === "frozen") trial.cluster.thaw(index);
  }
  trial.cluster.heal();
  await trial.converge();
}

/** Nodes lose sight of each other, or one stands still. */
function part(trial: Trial): void {
  const { cluster, running } = trial;
  if (running.length === 0) return; // all stand still
  if (trial.int(0, 2) === 0) deafen(trial);
  else if (trial.int(0, 1) === 0) cluster.partition(...trial.halves());
  else cluster.freeze(trial.pick(running), trial.int(1_000, 60_000));
}

/** A node does its work, and nobody hears of it. */
function deafen(trial: Trial): void {
  const deaf = trial.pick(trial.running);
  for (const other of trial.running) if (other !== deaf) trial.cluster.cut(deaf, other);
}

/** Causes one fault of any kind, or adds a node to the crowd. */
export async function strike(trial: Trial, crowd: Pick<QueueCrowd, "start">): Promise<void> {
  const { cluster } = trial;
  if (trial.running.length === 0) return; // all stand still
  switch (trial.int(0, 6)) {
    case 0:
      if (trial.running.length > 1) cluster.kill(trial.pick(trial.running));
      return;
    case 1:
      return cluster.freeze(trial.pick(trial.running), trial.int(1_000, 30_000));
    case 2:
      return cluster.partition(...trial.halves());
    case 3:
      return cluster.heal();
    case 4:
      return crowd.start(await trial.add());
    case 5:
      return deafen(trial);
    case 6:
      if (trial.running.length > 1) await cluster.stop(trial.pick(trial.running));
      return;
  }
}
