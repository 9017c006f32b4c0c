/**
 * Checks traces, metrics and the deployment examples with real processes.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { printedBy, type Runtime } from "../../../lib/testing/processes/child_process.ts";
import { readArguments, runTool } from "../../tools/command_line.ts";
import { checkAlerts } from "./alert_checks.ts";
import { checkPrometheus, checkPromtool } from "./prometheus_checks.ts";
import { checkRollingUpdate } from "./rolling_update.ts";
import { checkTrace, startShop } from "./shop_cluster.ts";

const HELP = `deno task check operations [--short]

Sends one request through a gateway, three nodes, a worker and a queue, and compares the spans that
arrive over OTLP. Has promtool test the alerts and check the metrics, and a Prometheus scrape them;
both are taken from the PATH. Replaces all pods of the Kubernetes example under load.

--short  one cluster of Deno and Bun, without the Prometheus server and the rolling update`;

/** Each runtime has each role once. */
const CLUSTERS: readonly (readonly Runtime[])[] = [
  ["deno", "bun", "node"],
  ["bun", "node", "deno"],
  ["node", "deno", "bun"],
];

let failures = 0;

await runTool(async (args) => {
  const { short, help } = readArguments(args, {
    short: { type: "boolean" },
    help: { type: "boolean" },
  });
  if (help) {
    console.log(HELP);
    return 0;
  }
  await check("each trouble fires its alerts and no others", checkAlerts, "promtool");
  for (const runtimes of short ? [["deno", "bun", "deno"] as const] : CLUSTERS) {
    await using shop = await startShop(runtimes);
    await check(`one trace over ${runtimes.join(", ")}`, () => checkTrace(shop));
    await check("promtool accepts metrics and alerts", () => checkPromtool(shop), "promtool");
    if (runtimes !== CLUSTERS[0]) continue;
    await check("Prometheus has data for every panel", () => checkPrometheus(shop), "prometheus");
  }
  if (!short) await check("a rolling update loses nothing", checkRollingUpdate);
  return failures === 0 ? 0 : 1;
});

async function check(name: string, run: () => Promise<string>, program?: string): Promise<void> {
  if (program !== undefined && await printedBy(program, ["--version"]) === undefined) {
    return console.log(`SKIP  ${name}: install ${program}`);
  }
  try {
    console.log(`ok    ${name}: ${await run()}`);
  } catch (error) {
    failures++;
    console.log(`FAIL  ${name}`, error);
  }
}
