/** Which of the shipped alerts fire in which trouble, as `promtool test rules` evaluates them. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ROOT } from "../../tools/source_file.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";

export const ALERTS: string = `${ROOT}examples/production/alerts.yaml`;

/** Series of a node, with one value a minute in the notation of promtool. */
type Node = Record<string, string>;

const ALIVE = 'pulsing_members{status="alive"}';
const DEAD = 'pulsing_members{status="dead"}';
const DEATHS = "pulsing_member_deaths_total";
const UNREACHED = 'pulsing_errors_total{source="unreached"}';
const FAILED_RUNS = 'pulsing_errors_total{source="run"}';
const PAUSED = 'pulsing_workflow_paused{workflow="order"}';
const HELD = 'pulsing_held{scope="all"}';
const SERVED = "rpc_server_call_duration_seconds_count";
const WAITS = "pulsing_call_wait_duration_seconds_bucket";

const HEALTHY: Node = {
  up: "1x50",
  [ALIVE]: "2x50",
  [DEAD]: "0x50",
  [DEATHS]: "0x50",
  [UNREACHED]: "0x50",
  [FAILED_RUNS]: "0x50",
  [SERVED]: "0+100x50",
};
const GONE: Node = { up: "1x9 stale", [ALIVE]: "2x9 stale" };
const ALONE: Node = { ...HEALTHY, [ALIVE]: "2x9 1x40" };
const SURVIVOR: Node = { ...ALONE, [DEAD]: "0x9 1x4 0x35", [DEATHS]: "0x9 1x40" };

const beside = (changes: Node): Node[] => [{ ...HEALTHY, ...changes }, HEALTHY];

/** A trouble, its nodes, and all alerts that fire within 50 minutes. */
const TROUBLES: readonly (readonly [string, readonly Node[], readonly string[]])[] = [
  ["nothing happens", beside({}), []],
  ["a node leaves", [{ ...ALONE, [UNREACHED]: "0x9 3x40" }, GONE], []],
  ["a program that is no node is down", [HEALTHY, HEALTHY, { up: "0x50" }], []],
  ["a pod dies", [SURVIVOR, GONE], ["NodeDied"]],
  ["a machine dies", [SURVIVOR, { ...GONE, up: "1x9 0x40" }], ["NodeDied", "NodeDown"]],
  ["a node dies and is back before a scrape", beside({ [DEATHS]: "0x9 1x40" }), ["NodeDied"]],
  ["all pods die", [GONE, GONE], ["ClusterGone"]],
  ["calls reach no node", beside({ [UNREACHED]: "0x9 1+1x40" }), ["CallsReachNoNode"]],
  ["the first workflow fails", beside({ [FAILED_RUNS]: "0x9 1x40" }), ["WorkflowsFailed"]],
  ["runs pause during a rolling update", beside({ [PAUSED]: "_x9 4x2 0x37" }), []],
  ["runs stay paused", beside({ [PAUSED]: "_x9 4x40" }), ["WorkflowsPaused"]],
  ["a database restarts", beside({ pulsing_storage_failing: "0x9 1 0x39" }), []],
  ["a disk is full", beside({ pulsing_storage_failing: "0x9 2x40" }), ["StorageFails"]],
  ["work is held for a move", beside({ [HELD]: "0x9 1x15 0x24" }), []],
  ["a hold is forgotten", beside({ [HELD]: "0x9 1x40" }), ["WorkHeld"]],
  ["probes are missed", beside({ 'pulsing_members{status="suspect"}': "1x50" }), ["MemberSuspect"]],
  ["the cluster splits", [ALONE, ALONE], ["ClusterSplit"]],
  ["a loop is blocked", beside({ pulsing_event_loop_delay_seconds_sum: "0+30x50" }), [
    "EventLoopBlocked",
  ]],
  ["calls wait", beside({ [`${WAITS}{le="5"}`]: "0+9x50", [`${WAITS}{le="+Inf"}`]: "0+9x50" }), [
    "CallsWait",
  ]],
  ["calls fail", beside({ [`${SERVED}{error_type="TypeError"}`]: "0+9x50" }), ["CallsFail"]],
  ["a group falls behind", beside({ pulsing_queue_lag: "0+9x50" }), ["GroupFallsBehind"]],
  ["a job fails", beside({ pulsing_jobs_failed: "0x9 1x40" }), ["JobsFailed"]],
  ["retention drops jobs", beside({ pulsing_jobs_dropped_total: "0x9 3x40" }), ["JobsDropped"]],
  ["a model server restarts", beside({ pulsing_model_server_up: "1x9 0x2 1x37" }), []],
  ["a model server dies", beside({ pulsing_model_server_up: "1x9 0x40" }), ["ModelServerDown"]],
];

const PAUSE_OVER_RESTART = {
  name: "the alert of paused runs outlasts a restart, and ends after they have continued",
  interval: "1m",
  input_series: [{ series: PAUSED, values: "4x9 stale _x15 4x4 0x30" }],
  promql_expr_test: Object.entries({ "25m": 1, "28m": 1, "55m": 0 }).map(([eval_time, value]) => ({
    expr: 'count(ALERTS{alertstate="firing"}) or vector(0)',
    eval_time,
    exp_samples: [{ labels: "{}", value }],
  })),
};

/** Also checks that each alert fires in some trouble. */
export async function checkAlerts(): Promise<string> {
  const shipped = readFileSync(ALERTS, "utf8").match(/(?<=alert: Pulsing)\w+/g)!;
  assert.deepEqual(new Set(TROUBLES.flatMap(([, , alerts]) => alerts)), new Set(shipped));
  await using folder = await temporaryFolder();
  const file = join(folder.path, "troubles.yaml");
  const tests = [...TROUBLES.map(testOf), PAUSE_OVER_RESTART];
  writeFileSync(file, JSON.stringify({ rule_files: [ALERTS], tests }));
  const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", file]);
  assert.equal(status, 0, `${stdout}${stderr}`);
  return `${shipped.length} alerts in ${TROUBLES.length} troubles`;
}

function testOf([name, nodes, alerts]: typeof TROUBLES[number]): object {
  const input_series = nodes.flatMap((node, index) =>
    Object.entries(node).map(([series, values]) => {
      const [metric, labels = "}"] = series.split("{");
      return { series: `${metric}{job="shop",instance="${index}",${labels}`, values };
    })
  );
  const fired = {
    expr: 'group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[1h]))',
    eval_time: "49m",
    exp_samples: alerts.map((alert) => ({ labels: `{alertname="Pulsing${alert}"}`, value: 1 })),
  };
  return { name, interval: "1m", input_series, promql_expr_test: [fired] };
}
