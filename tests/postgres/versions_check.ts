/**
 * Three processes on Deno and Bun go through versions 1, 2, 1 and 2 of an agent in rolling restarts.
 *
 * Each agent waits for an approval when a rollout begins. It gets that during the rollout, and its
 * next invoice afterwards. The first build of version 2 is broken for half of the old runs. Those
 * pause until the rollback, which pauses the runs that version 2 has started.
 *
 * Exactly the runs that do not fit a build must pause, and each step must run once. The long form
 * begins with 1 000 agents, and is part of `deno task check postgres --long`.
 */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { ProcessCluster } from "../../lib/testing/mod.ts";
import * as pul from "../../mod.ts";
import { runtime } from "../harness.ts";
import { group } from "../tools/check_groups.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { isLong, repetitions } from "../tools/test_length.ts";
import { PATIENT } from "./nodes.ts";
import { PostgresProcess, whyNoPostgres } from "./server.ts";
import { Customer, type Origin } from "./versions_customer.ts";
import type { Bug, Build, NodeSettings } from "./versions_node.ts";

const FIRST_BUILD: Build = { version: 1 };
const ROLLOUTS: readonly Build[] = [{ version: 2, isBroken: true }, { version: 1 }, { version: 2 }];
const BUGS: readonly Bug[] = ["throws", "renames the tool", "ignores run.version"];

const OLD_AGENTS = repetitions({ short: 12, long: 1_000 });
/** So many agents start during each restart, and after each rollout. */
const NEW_AGENTS = repetitions({ short: 1, long: 25 });
const CUSTOMERS_AT_ONCE = 50;

interface Stage extends NodeSettings {
  readonly cluster: ProcessCluster;
  readonly customers: Customer[];
}

const check = group({ name: "postgres", whyNot: whyNoPostgres, timeoutMs: 3_600_000 });

check("agents go through versions 1, 2, 1, 2, repeat no step and lose no event", async () => {
  await using stack = new AsyncDisposableStack();
  const stage = await openStage(stack);
  const { customers } = stage;
  await startAgents(stage, OLD_AGENTS, (n) => ({ version: 1, bug: BUGS[n % (2 * BUGS.length)] }));
  // With this further invoice, each old agent has a finished payment.
  await forEach(customers, (customer) => customer.sendInvoice());
  const pauses = [await sendInvoices(stage, FIRST_BUILD)];
  for (const build of ROLLOUTS) {
    await rollOut(stage, build);
    await startAgents(stage, NEW_AGENTS, () => ({ version: build.version }));
    if (isLong) await awaitTimers(stage);
    pauses.push(await sendInvoices(stage, build));
  }
  assert.deepEqual(pauses.map((count) => count > 0), [false, true, true, false]);

  const calls = await finishAgents(stage);
  const events = customers.reduce((sum, { eventCount }) => sum + eventCount, 0);
  return `${customers.length} agents, ${events} invoices and approvals, ${calls} calls; ` +
    `paused after each deploy: ${pauses.join(", ")}`;
});

async function openStage(stack: AsyncDisposableStack): Promise<Stage> {
  const { path } = stack.use(await temporaryFolder());
  const { url } = stack.use(await PostgresProcess.start());
  const settings: NodeSettings = { url, buildPath: `${path}/build`, callsPath: `${path}/calls` };
  writeFileSync(settings.buildPath, JSON.stringify(FIRST_BUILD));
  const cluster = await ProcessCluster.start({
    script: new URL("./versions_node.ts", import.meta.url),
    runtimes: ["deno", "bun", runtime],
    args: [JSON.stringify(settings)],
    system: { gossip: { preset: "wan", gossipIntervalMs: 50 }, logger: pul.silentLogger },
    startTimeoutMs: PATIENT.timeoutMs,
    stopTimeoutMs: PATIENT.timeoutMs,
    output(line, index) {
      // deno-lint-ignore no-console -- other lines may explain a failure
      if (!line.includes("runs are paused")) console.log(`[node ${index}] ${line}`);
    },
  });
  stack.use(cluster);
  await cluster.system.resolve("system/entities/workflow-agent", PATIENT);
  return { ...settings, cluster, customers: [] };
}

async function startAgents(
  { cluster: { system }, customers }: Stage,
  count: number,
  originOf: (n: number) => Origin,
): Promise<void> {
  const added = Array.from({ length: count }, (_, n) => {
    const id = `agent ${customers.length + n}`;
    return new Customer(id, pul.workflow("agent").at(id, { system }), originOf(n));
  });
  customers.push(...added);
  await forEach(added, (customer) => customer.start());
}

/** Restarts each node with a build, while agents start and get their approvals. */
async function rollOut(stage: Stage, build: Build): Promise<void> {
  const { cluster, customers, buildPath } = stage;
  writeFileSync(buildPath, JSON.stringify(build));
  const waiting = [...customers];
  const share = Math.ceil(waiting.length / cluster.nodes.length);
  for (const { index } of cluster.nodes) {
    await Promise.all([
      cluster.stop(index).then(() => cluster.restart(index)),
      forEach(waiting.splice(0, share), (customer) => customer.approve()),
      startAgents(stage, NEW_AGENTS, () => ({})),
    ]);
  }
}

/** Waits until some of the runs that the previous build has paused continue without an event. */
async function awaitTimers({ customers }: Stage): Promise<void> {
  const paused = customers.filter(({ isPaused }) => isPaused);
  await forEach(paused.slice(-10), (customer) => customer.untilContinued());
}

/** Sends each agent an invoice while all nodes have one build. Returns how many runs are paused. */
async function sendInvoices(
  { cluster: { system }, customers }: Stage,
  build: Build,
): Promise<number> {
  await forEach(customers, async (customer) => {
    await customer.sendInvoice();
    await customer.settle(build);
  });
  const paused = customers.filter(({ isPaused }) => isPaused);
  const listed = await Array.fromAsync(pul.workflow("agent").list({ paused: true, system }));
  assert.deepEqual(listed.map(({ id }) => id).sort(), paused.map(({ id }) => id).sort());
  return paused.length;
}

/** Ends all runs, and checks that each has made its calls exactly once. Returns their number. */
async function finishAgents({ customers, callsPath }: Stage): Promise<number> {
  const expected = new Map<string, string[]>();
  await forEach(customers, async (customer) => {
    expected.set(customer.id, await customer.finish());
  });
  const lines = readFileSync(callsPath, "utf8").trimEnd().split("\n");
  const linesById = Map.groupBy(lines, (line) => line.split(":")[0]);
  for (const [id, calls] of expected) {
    assert.deepEqual(linesById.get(id), calls.map((call) => `${id}: ${call}`));
  }
  return lines.length;
}

async function forEach(
  customers: readonly Customer[],
  act: (customer: Customer) => Promise<void>,
): Promise<void> {
  const waiting = customers.values();
  await Promise.all(Array.from({ length: CUSTOMERS_AT_ONCE }, async () => {
    for (const customer of waiting) await act(customer);
  }));
}
