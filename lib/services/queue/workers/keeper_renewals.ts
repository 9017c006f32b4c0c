/**
 * What the keeper thread does while the thread of its node is blocked.
 *
 * It visits the cluster without being a member, so it never owns a bucket.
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
 * Renews the leases of the holders in the last heartbeat, until the signal aborts.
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
