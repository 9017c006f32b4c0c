/** A node that has members of pools, and drives one. Today and the releases run this same file. */

import assert from "node:assert/strict";
import type { ActorSystem, InitOptions, Pool } from "../../../mod.ts";
import { eventually } from "../../harness.ts";
import { pul, startSystem } from "./package.ts";

/** What tests let the node do. */
export interface PoolHost {
  readonly system: ActorSystem;
  nodeId(): string;
  /** Starts a pool on the nodes whose label `role` is `"maths"`, on their threads or in workers. */
  startPool(options: { worker: boolean }): Promise<void>;
  /** Waits until the members of the pool are on exactly these nodes, and maps items on them. */
  usePool(nodeIds: string[]): Promise<void>;
  stopPool(): Promise<void>;
  leave(): Promise<void>;
}

/** The members of the pools. */
export class Doubler {
  node(): string {
    return pul.context().system.nodeId;
  }

  double(n: number): number {
    return 2 * n;
  }
}

const Doublers = pul.remote(Doubler, { module: import.meta.url });

/** What `startNode` calls. */
export async function start(options: InitOptions): Promise<PoolHost> {
  const system = await startSystem({ workers: 1, ...options });
  let pool: Pool<Doubler>;
  return {
    system,
    nodeId: () => system.nodeId,
    async startPool({ worker }) {
      pool = await Doublers.pool({ system, placement: { labels: { role: "maths" }, worker } });
    },
    async usePool(nodeIds) {
      await eventually(async () => {
        const nodes = await Promise.all(pool.$members().map((member) => member.node()));
        assert.deepEqual(new Set(nodes), new Set(nodeIds));
        return true;
      }, { timeoutMs: 60_000 });
      const items = Array.from({ length: 50 }, (_, n) => n);
      const doubled = await Array.fromAsync(pool.$map(items, (member, n) => member.double(n)));
      assert.deepEqual(doubled, items.map((n) => 2 * n));
    },
    stopPool: () => pool.$stop(),
    leave: () => system.shutdown(),
  };
}
