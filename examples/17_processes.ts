/**
 * How to test a cluster of real processes, on Deno and Bun.
 *
 * Each process runs `greeter_node.ts`. In a test file, put this code into `Deno.test` or Bun's
 * `test`.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import { ProcessCluster } from "@pulsing/core/testing";

await using cluster = await ProcessCluster.start({
  script: new URL("./greeter_node.ts", import.meta.url),
  runtimes: ["deno", "bun"],
});
for (const { index, runtime, state } of cluster.nodes) console.log("node", index, runtime, state);

// The process of the test is a node of the cluster, too. It can resolve and call actors.
const greeterOf = async (nodeId = "") =>
  (await cluster.system.resolve("greeter", { nodeId, timeoutMs: 5_000 })).asAny();
for (const { nodeId } of cluster.nodes) {
  console.log(await (await greeterOf(nodeId)).greet?.("you"));
}

// `freeze` pauses a process with SIGSTOP. Its connections stay open, and calls to it wait.
const [, bun] = cluster.nodes;
const frozen = await greeterOf(bun?.nodeId);
cluster.freeze(1);
const waiting = frozen.greet?.("sleeper");
cluster.thaw(1);
console.log(await waiting);

// `stop` sends a SIGTERM. The node leaves the cluster. `restart` starts a new one at its address.
const { nodeId = "", addr = "" } = bun ?? {};
await cluster.stop(1);
const seen = await cluster.until(async () =>
  (await cluster.members(0)).find((member) => member.nodeId === nodeId && member.status === "left")
);
console.log("node 0 saw it:", seen?.status);
await cluster.restart(1);
console.log("the same address:", bun?.addr === addr, "another node:", bun?.nodeId !== nodeId);

// `kill` sends a SIGKILL. The node cannot tell the others.
await cluster.kill(0);
console.log(cluster.nodes.map(({ state }) => state).join(", "));
