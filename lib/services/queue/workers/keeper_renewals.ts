/**
 * Renews the leases of a node's queue jobs while the node's own thread is blocked. This code runs
 * in the lease keeper, a small second thread that notices the block because the node's heartbeats
 * to it stop; see `lease_keeper.ts`.
 *
 * The thread connects to the cluster without being a member, so it never owns a bucket of a queue.
 *
 * Each heartbeat lists the node's workers and readers that lease jobs. For each of them it has
 * shared memory, into which this thread writes the time of its last renewal at each bucket
 * (partition). From that, a worker knows after the block that its leases are still valid.
 *
 * @module
 */

import type { Heartbeat, KeeperAccess } from "../../../base/contracts/lease_keeper.ts";
import { visit } from "../../../actors/system/visitor.ts";
import { sleep } from "../../../base/platform/clock.ts";
import { silentLogger } from "../../../base/platform/logger.ts";
import { keepAtOwners } from "../bucket/node_query_actor.ts";
import { hostOf } from "../../../actors/system/services/service_host.ts";

/**
 * Renews the leases of the workers and readers in the last heartbeat, until the signal aborts.
 *
 * @throws {PulsingRuntimeError} It cannot reach the cluster.
 */
export async function standIn(
  access: KeeperAccess,
  last: () => Heartbeat,
  signal: AbortSignal,
): Promise<void> {
  const options = { ...access, logger: silentLogger, environment: new Map() };
  await using visitor = await visit(options, signal);
  const host = hostOf(visitor.system).inRoom("queue");
  const { clock } = host;
  while (!signal.aborted) {
    const { holders, intervalMs } = last();
    const sentAt = BigInt(clock.wallTime());
    for (const [holder, keptAt] of holders) {
      const times = new BigInt64Array(keptAt);
      keepAtOwners(host, holder, (bucketId) => Atomics.store(times, bucketId, sentAt));
    }
    await sleep(clock, 2 * intervalMs, signal).catch(() => {}); // the node runs again
  }
}
