/** A driver that maps the items in order: over its own threads, or over nodes that it visits. */

import * as pul from "../../mod.ts";
import { Peer } from "../processes.ts";
import { obey } from "../workflows/commands.ts";
import { Computer } from "./computer.ts";
import { workload } from "./workload.ts";

let pool: pul.Pool<InstanceType<typeof Computer>>;

await obey({
  ...workload(async (items, onResult) => {
    let seed = 0;
    for await (const result of pool.$map(items, (member, item) => member.compute(item))) {
      onResult(seed, result);
      seed++;
    }
  }),
  async open(
    size: number,
    distance: "threads" | "processes",
    options: { callsPerMember?: number },
  ) {
    const isThreads = distance === "threads";
    const system = await pul.actorSystem(
      isThreads ? { workers: size } : { seeds: await startNodes(size), logger: pul.silentLogger },
    );
    const placement = isThreads ? "worker" : "remote";
    pool = await Computer.pool({ system, size, placement, ...options });
    const nodes = new Set(pool.$members().map(({ $ref }) => $ref.nodeId));
    if (!isThreads && nodes.size < size) throw new Error("Cannot go on: members share a node");
  },
});

async function startNodes(count: number): Promise<string[]> {
  const addresses: string[] = [];
  while (addresses.length < count) {
    const { ready } = await Peer.start<string>("pools/pulsing_node.ts", addresses);
    addresses.push(ready);
  }
  return addresses;
}
