/**
 * Checks on real processes that a job keeps its lease while it blocks its event loop.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import process from "node:process";
import { bucketOf } from "../../../lib/queue/record_bucket.ts";
import type { Runtime } from "../../../lib/testing/mod.ts";
import { sleep, systemClock } from "../../../lib/world/clock.ts";
import * as pul from "../../../mod.ts";
import { readArguments, runTool } from "../../tools/command_line.ts";
import { startScript } from "../../tools/other_runtime.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";

const HELP = `Checks that a job keeps its lease while it blocks its event loop, on Deno and Bun.
A process that is frozen must lose it.

  --short      the first case only, with a shorter job
  -h, --help   this text`;

const CASES = [
  "bucket on another node",
  "bucket on the blocked node",
  "follower of a head",
  "worker thread",
  "frozen",
] as const;

const SCRIPT = new URL("./blocking_script.ts", import.meta.url);
const NODE = {
  addr: "127.0.0.1:0",
  gossip: "local",
  passphrase: "long enough to be a passphrase",
} as const;
const LEASE_MS = 5_000;
/** The short form runs beside other checks, where the keeper thread can take seconds to start. */
const DEFAULT_LEASE_MS = 30_000;
/** So many that both nodes own some. */
const NUM_BUCKETS = 20;

await runTool(async (args) => {
  const { short, help } = readArguments(args, {
    short: { type: "boolean" },
    help: { type: "boolean", short: "h" },
  });
  if (help) {
    console.log(HELP);
    return 0;
  }
  let code = 0;
  for (const which of short ? CASES.slice(0, 1) : CASES) {
    await Promise.all((["deno", "bun"] as const).map(async (runtime) => {
      const run = (leaseMs: number) =>
        outcomeOf(runtime, which, leaseMs, leaseMs * (short ? 1.3 : 2.5));
      let outcome = await run(LEASE_MS);
      if (short && outcome === "lost") {
        console.log(`${runtime}: a lease of ${LEASE_MS} ms is lost, trying the default one`);
        outcome = await run(DEFAULT_LEASE_MS);
      }
      const isRight = outcome === (which === "frozen" ? "lost" : "kept");
      console.log(`${isRight ? "ok" : "FAILED"}  ${runtime}, ${which}: the lease is ${outcome}`);
      if (!isRight) code = 1;
    }));
  }
  return code;
});

async function outcomeOf(
  runtime: Runtime,
  which: typeof CASES[number],
  leaseMs: number,
  blockMs: number,
): Promise<string> {
  const isHeadNode = which === "follower of a head";
  await using folder = await temporaryFolder();
  await using system = await pul.actorSystem({ ...NODE, isHeadNode, logger: pul.silentLogger });
  const writer = await system.queue.write("q", {
    storagePath: folder.path,
    numBuckets: NUM_BUCKETS,
  });
  const options = { ...NODE, ...isHeadNode ? { headAddr: system.addr } : { seeds: [system.addr] } };
  const placement = which === "worker thread" ? "worker" : undefined;
  await using child = await startScript(runtime, SCRIPT, [
    JSON.stringify({ options, placement, leaseMs }),
  ]);
  const { buckets } = await writer.stats();
  const id = Array(1_000).keys().find((id) => {
    const isOnChild = buckets[bucketOf(id, NUM_BUCKETS)]?.nodeId !== system.nodeId;
    return isOnChild === (which === "bucket on the blocked node");
  });
  if (id === undefined) return "not tested, since one node has all buckets";
  await writer.put({ id, blockMs });
  try {
    for (
      const end = systemClock.now() + blockMs + 60_000;
      systemClock.now() < end;
      await sleep(systemClock, 250)
    ) {
      const { lag, dead, running } = (await writer.stats()).groups.workers ?? {};
      if (lag === 0) return dead === 0 ? "kept" : "lost";
      if (running && which === "frozen") process.kill(child.pid, "SIGSTOP");
    }
    return "never ended";
  } finally {
    child.kill();
  }
}
