/**
 * Checks that pools have members on the nodes of two versions.
 *
 * @module
 */

import type { InitOptions } from "../../../mod.ts";
import { startNode, type Version } from "./node_process.ts";
import type { start } from "./pool_host.ts";

const PROGRAM = new URL("./pool_host.ts", import.meta.url);

/**
 * Each of two nodes drives a pool on both. The first node's pool grows when the other one joins, and
 * the other's goes on when the first has left.
 *
 * @param options The options of both nodes. With `addr: "storage"` they need no seeds.
 */
export async function sharePools(
  from: Version,
  to: Version,
  { worker, ...options }: InitOptions & { readonly worker: boolean },
): Promise<void> {
  const labelled = { ...options, labels: { role: "maths" } };
  await using first = await startNode<typeof start>(from, PROGRAM, labelled);
  await first.host.startPool({ worker });
  const seeds = options.addr === "storage" ? {} : { seeds: [first.addr] };
  await using next = await startNode<typeof start>(to, PROGRAM, { ...labelled, ...seeds });
  const nodeIds = [await first.host.nodeId(), await next.host.nodeId()];
  await next.host.startPool({ worker });
  await Promise.all([first.host.usePool(nodeIds), next.host.usePool(nodeIds)]);
  await first.host.stopPool();
  await first.host.leave();
  await next.host.usePool(nodeIds.slice(1));
}
