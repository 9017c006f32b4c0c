/**
 * What the keeper thread does while the thread of its node is blocked.
 *
 * It joins the cluster as a node without an address, so it never owns a bucket.
 *
 * @module
 */

import type { Heartbeat, KeeperAccess } from "../../keeper_thread.ts";
import { actorSystem } from "../../system/global.ts";
import { resourcesOf } from "../../system/services/system_resources.ts";
import type { Transport } from "../../transport.ts";
import { sleep } from "../../world/clock.ts";
import { silentLogger } from "../../world/logger.ts";
import { keepAtOwners } from "../bucket/queue_node.ts";

/**
 * Renews the leases of the holders in the last heartbeat, until the signal aborts.
 *
 * @throws {PulsingRuntimeError} It cannot join the cluster.
 */
export async function standIn(
  access: KeeperAccess,
  transport: Transport,
  last: () => Heartbeat,
  signal: AbortSignal,
): Promise<void> {
  await using system = await actorSystem({
    ...access,
    transport,
    logger: silentLogger,
    environment: new Map(),
  });
  const { clock } = resourcesOf(system);
  while (!signal.aborted) {
    const { holders, intervalMs } = last();
    const sentAt = BigInt(clock.wallTime());
    for (const [holder, keptAt] of holders) {
      keepAtOwners(system, holder, () => Atomics.store(new BigInt64Array(keptAt), 0, sentAt));
    }
    await sleep(clock, 2 * intervalMs, signal).catch(() => {}); // the node runs again
  }
}
