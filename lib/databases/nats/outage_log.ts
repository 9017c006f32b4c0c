/** Logs when NATS servers are lost and found again, once for all connections of a node. */

import type { NodeId } from "../../base/address.ts";
import type { StorageFailures } from "../../base/platform/storage_failures.ts";
import type { Logger } from "../../base/platform/logger.ts";
import { natsFailure } from "./failure.ts";
import type { ConnectionWatcher } from "./connection_assembly.ts";

/** The node that owns a connection. */
export interface LoggingNode {
  readonly nodeId: NodeId;
  readonly logger: Logger;
  /** Records outages for the node's status. */
  readonly failures?: StorageFailures | undefined;
  /** Called whenever the connection is lost, or cannot be made. */
  readonly onUnreachable?: (() => void) | undefined;
}

/**
 * The limit of `outages`. It needs one because a node that shuts down during an outage leaves its
 * entry.
 */
const MAX_OUTAGES = 1_024;

/** The outages that were logged and have not ended, by node and address. */
const outages = new Set<string>();

/** Watches one connection to the servers at an address. */
export function outageLog(node: LoggingNode, address: string): ConnectionWatcher {
  const { nodeId, logger, failures, onUnreachable } = node;
  const key = `${nodeId} ${address}`;
  return {
    lost(error) {
      onUnreachable?.();
      const reason = natsFailure(address, error).state;
      failures?.add(`NATS at ${address}`, reason);
      if (outages.has(key)) return;
      if (outages.size === MAX_OUTAGES) outages.clear();
      outages.add(key);
      logger.warn("no connection to NATS", { address, reason });
    },
    connected(server) {
      failures?.end(`NATS at ${address}`);
      if (outages.delete(key)) logger.info("connected to NATS again", { address, server });
    },
  };
}
