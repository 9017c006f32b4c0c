/** The metrics of real nodes, the alerts and the Grafana dashboard, as Prometheus sees them. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { ChildProcess } from "../../../lib/testing/processes/child_process.ts";
import { eventually } from "../../harness.ts";
import { ROOT } from "../../tools/source_file.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { freeAddress } from "../../transports/loopback.ts";
import { ALERTS } from "./alert_checks.ts";
import { METRICS_TOKEN, order, type ShopCluster } from "./shop_cluster.ts";

const DASHBOARD = `${ROOT}examples/production/grafana.json`;

/** Also checks that the nodes have every metric that the examples name. */
export async function checkPromtool({ addresses }: ShopCluster): Promise<string> {
  const headers = { authorization: `Bearer ${METRICS_TOKEN}` };
  const served = new Set<string>();
  for (const address of addresses) {
    const input = await (await fetch(`http://${address}/metrics`, { headers })).text();
    execFileSync("promtool", ["check", "metrics"], { input });
    for (const name of input.match(/^\w+/gm)!) served.add(name);
  }
  execFileSync("promtool", ["check", "rules", ALERTS]);
  const examples = readFileSync(ALERTS, "utf8") + readFileSync(DASHBOARD, "utf8");
  const named = examples.match(/\bpulsing_\w+|\w+_(?:total|count|bucket|bytes)\b/g)!;
  // The shop has no workflow and no router. The files metrics_test.ts cover their metrics.
  const missing = named.filter((name) =>
    !served.has(name) && !/^pulsing_(workflow|model_server_up$)/.test(name)
  );
  assert.deepEqual(missing, []);
  return `${served.size} names`;
}

export async function checkPrometheus(shop: ShopCluster): Promise<string> {
  await using folder = await temporaryFolder();
  const address = await freeAddress();
  await using _server = startPrometheus(folder.path, address, shop.addresses);
  const ask = async (query: string): Promise<unknown[]> => {
    const response = await fetch(
      `http://${address}/api/v1/query?${new URLSearchParams({ query })}`,
    );
    return (await response.json()).data.result;
  };
  await order(shop, ""); // for the panel of errors
  await eventually(async () => (await ask("up == 1")).length === 3, { timeoutMs: 60_000 });
  const panels: { targets?: { expr: string }[] }[] =
    JSON.parse(readFileSync(DASHBOARD, "utf8")).panels;
  const targets = panels.flatMap(({ targets = [] }) => targets);
  for (const { expr } of targets) {
    const query = expr.replaceAll("$__rate_interval", "1m").replace(/\$\w+/g, ".*");
    await eventually(async () => (await ask(query)).length > 0, { what: query });
  }
  return `${targets.length} queries`;
}

function startPrometheus(
  folder: string,
  address: string,
  targets: readonly string[],
): ChildProcess {
  const config = join(folder, "prometheus.yml");
  const job = {
    job_name: "shop",
    authorization: { credentials: METRICS_TOKEN },
    static_configs: [{ targets }],
  };
  writeFileSync(
    config,
    JSON.stringify({ global: { scrape_interval: "1s" }, scrape_configs: [job] }),
  );
  const args = [
    `--web.listen-address=${address}`,
    `--storage.tsdb.path=${folder}/data`,
    "--config.file",
  ];
  return new ChildProcess({
    command: { command: "prometheus", args },
    script: pathToFileURL(config),
    onLine() {},
  });
}
