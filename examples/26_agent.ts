/**
 * An agent whose memory and reminders survive `kill -9`, and move to another node.
 *
 * The program starts itself twice. These two processes run the agents, and the first one calls them.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { argv } from "node:process";
import * as pul from "@pulsing/core";
import { joinTestCluster, ProcessCluster } from "@pulsing/core/testing";

class Agent {
  state = { memory: [] as string[] }; // stored before each answer

  remember(fact: string) {
    this.state.memory.push(fact);
  }
  async remindMe(task: string, afterMs: number) {
    await pul.context().schedule<Agent>(task, { afterMs }).remember(`it is time to ${task}`);
  }
  where() {
    return pul.context().nodeId;
  }
}

if (argv[2] !== undefined) {
  pul.entity(Agent, { name: "Agent" });
  await joinTestCluster({ storage: argv[2] }); // in production: pul.init({ addr, seeds, storage })
} else {
  await using cleanup = new AsyncDisposableStack();
  const folder = mkdtempSync(`${tmpdir()}/agents-`);
  cleanup.defer(() => rmSync(folder, { recursive: true }));
  const nodes = { script: new URL(import.meta.url), args: [`sqlite:${folder}`] };
  await using cluster = await ProcessCluster.start({ ...nodes, runtimes: ["deno", "bun"] });

  const agent = pul.entity<typeof Agent>("Agent").at("ann", { system: cluster.system })
    .$with({ timeoutMs: 30_000 }); // also waits for a node that is still starting
  await agent.remember("Ann likes tea");
  await agent.remindMe("boil water", 1_000);

  const first = await agent.where();
  await cluster.kill(cluster.nodes.findIndex(({ nodeId }) => nodeId === first));
  console.log("killed the process of the agent");

  for await (const { memory } of agent.$changes()) {
    if (memory.length < 2) continue; // the reminder has not run yet
    console.log("it remembers:", memory.join(", and "));
    break;
  }
  console.log("it runs on another node:", await agent.where() !== first);
}
