/** Adds up the statistics of a queue's buckets (partitions) to the result of `stats()`. */

import type { BucketStats, GroupStats, QueueStats } from "../../../base/contracts/queues.ts";
import type { StatsReply } from "../bucket/bucket_stats.ts";
import type { QueueDefinition } from "../definition.ts";

/** @param buckets In the order of their numbers. */
export function queueStatsOf(
  queue: string,
  definition: QueueDefinition,
  buckets: readonly StatsReply[],
): QueueStats {
  const { numBuckets = 0, bucketColumn, backend = "memory" } = definition;
  const { retention = {} } = buckets[0] ?? {};
  const groups = new Map<string, GroupStats>();
  for (const [name, stats] of buckets.flatMap(({ groups }) => groups)) {
    const before = groups.get(name);
    groups.set(name, before === undefined ? stats : sumOf(before, stats));
  }
  return {
    queue,
    numBuckets,
    backend,
    retention,
    records: buckets.reduce((sum, { start, end }) => sum + end - start, 0),
    groups: Object.fromEntries(groups),
    buckets: Object.fromEntries(buckets.map(bucketStatsOf).entries()),
    ...(bucketColumn !== undefined && { bucketColumn }),
  };
}

function bucketStatsOf({ groups, retention: _, ...stats }: StatsReply): BucketStats {
  return { ...stats, groups: Object.fromEntries(groups) };
}

function sumOf(one: GroupStats, other: GroupStats): GroupStats {
  const ages = [one, other].flatMap(({ oldestAgeMs }) => oldestAgeMs ?? []);
  return {
    lag: one.lag + other.lag,
    waiting: one.waiting + other.waiting,
    delayed: one.delayed + other.delayed,
    running: one.running + other.running,
    dead: one.dead + other.dead,
    oldestAgeMs: ages.length === 0 ? undefined : Math.max(...ages),
    isActive: one.isActive || other.isActive,
  };
}
