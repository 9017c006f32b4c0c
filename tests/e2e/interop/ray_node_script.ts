/**
 * A node inside a Ray actor.
 *
 * Prints who it is, and how many milliseconds its process needed to be ready; then it calls the peer
 * of each node until as many as it is told have answered, and prints their runtimes.
 */

import process from "node:process";
import * as pul from "../../../mod.ts";

class Peer {
  constructor() {
    pul.mount(this, { name: "peer" });
  }
  runtime(): string {
    return "Bun" in globalThis ? "bun" : "deno";
  }
}

const isReady = await pul.bootstrap({ waitTimeoutMs: 30_000 });
if (!isReady) throw pul.bootstrap.lastReport?.error ?? new Error("not ready");
new Peer();
const system = pul.getSystem();
const startedAt = Number(process.env.STARTED_AT);
print({ nodeId: system.nodeId, readyMs: Math.round(Date.now() - startedAt) });

const size = Number(process.argv[2]);
const runtimes: unknown[] = [];
for await (const { kind, instance } of system.subscribe("peer")) {
  if (kind === "down") continue;
  // One whose node has just been ended is still a member, and does not answer.
  const runtime = await instance.ref.asAny().runtime!().catch(() => undefined);
  if (runtime !== undefined) runtimes.push(runtime);
  if (runtimes.length === size) break;
}
print({ runtimes: runtimes.sort() });

function print(value: unknown): void {
  // deno-lint-ignore no-console -- what the Ray actor reads
  console.log(JSON.stringify(value));
}
