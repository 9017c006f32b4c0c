/**
 * Checks the backend "nats" on three real servers.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { spawnSync } from "node:child_process";
import process from "node:process";
import { readArguments, runTool, UsageError } from "../tools/command_line.ts";
import { NatsCluster } from "./nats_cluster.ts";
import { whyNoNats } from "./nats_server.ts";
import { Buckets, SLOW_DIAL } from "./buckets.ts";
import { SCENARIOS, SHORT_SCENARIOS } from "./scenarios.ts";

/** The name, for `--only`, of the tests with the data and the nodes of 0.2.0. */
const RELEASED = "released";

const HELP =
  `Checks queues and entities on three NATS servers that are killed, frozen, restarted and full.
Then it checks that what 0.2.0 has stored on a server opens, and that both versions can share it.

  --short       only the scenarios without an election
  --only NAME   one of ${[...Object.keys(SCENARIOS), RELEASED].join(", ")}
  -h, --help    this text

PULSING_TEST_NATS names another nats-server than the installed one.`;

const OPTIONS = {
  short: { type: "boolean" },
  only: { type: "string" },
  help: { type: "boolean", short: "h" },
} as const;

await runTool(async (args) => {
  const { short, only, help } = readArguments(args, OPTIONS);
  const chosen = Object.entries(short ? SHORT_SCENARIOS : SCENARIOS)
    .filter(([name]) => only === undefined || name === only);
  if (chosen.length === 0 && only !== RELEASED) {
    throw new UsageError(`Cannot run "${only}": it is not a scenario`);
  }
  if (help || whyNoNats !== undefined) {
    console.log(help ? HELP : `SKIP three NATS servers: ${whyNoNats}`);
    return 0;
  }
  for (const [name, scenario] of chosen) {
    // New servers each time, so that no scenario waits for the streams of an earlier one.
    await using cluster = await NatsCluster.start();
    const title = `${name} on ${/Version:\s+(\S+)/.exec(cluster.servers[0]!.log)?.[1]}`;
    await using buckets = new Buckets({ ...cluster.backendOptions, ...(short && SLOW_DIAL) });
    try {
      console.log(`ok   ${title}: ${await scenario(cluster, buckets, name)}`);
    } catch (error) {
      console.error(`FAIL ${title}:`, error);
      for (const { log } of cluster.servers) console.error(log.slice(-2_000));
      return 1;
    }
  }
  if (only !== undefined && only !== RELEASED) return 0;
  const test = ["test", "-A", "--no-check", "tests/nats/released_check.ts"];
  const env = { ...process.env, PULSING_TEST_LONG: short ? "" : "1" };
  return spawnSync(process.execPath, test, { stdio: "inherit", env }).status ?? 1;
});
