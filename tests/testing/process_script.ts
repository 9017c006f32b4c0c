/** A node of a process cluster; its arguments say what goes wrong with it. */

import process from "node:process";
import { SETTINGS_VARIABLE } from "../../lib/testing/processes/process_protocol.ts";
import { joinTestCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";

/** What a test asks a node. */
export class Subject {
  where(): { pid: number; runtime: string; nodeId: string } {
    const runtime = "Bun" in globalThis ? "bun" : "deno";
    return { pid: process.pid, runtime, nodeId: pul.context().nodeId };
  }
  ticket(): string | undefined {
    return process.env[SETTINGS_VARIABLE];
  }
  echo(value: unknown): unknown {
    return value;
  }
  crash(): void {
    process.stderr.write("the last words\n");
    process.exit(7);
  }
}

/** A node that does not end when it is asked to. */
class Deaf {
  onStop(): Promise<void> {
    return new Promise(() => {});
  }
}

/** News travels fast, and a process that has to wait for a core is not taken for dead. */
export const GOSSIP: pul.GossipOptions = { preset: "wan", gossipIntervalMs: 50 };

if (import.meta.main) await main(process.argv[2]);

async function main(flaw: string | undefined): Promise<void> {
  if (flaw === "broken") throw new Error("broken on purpose");
  if (flaw === "silent") {
    process.stdout.write("waiting for ever\n");
    return void setInterval(() => {}, 1_000);
  }
  process.stdout.write("half a line ");
  const limits = flaw === "deaf" ? { shutdownTimeoutMs: 60_000 } : {};
  const system = await joinTestCluster({ gossip: flaw === "watchful" ? "lan" : GOSSIP, limits });
  if (flaw === "deaf") await system.spawnClass(Deaf);
  await system.spawnClass(Subject, { name: "subject" });
  process.stderr.write("serving\n");
}
