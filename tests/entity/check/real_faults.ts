/**
 * Checks entities or workflows in real processes under faults.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import * as pul from "../../../mod.ts";
import { ProcessCluster } from "../../../lib/testing/mod.ts";
import { sleep, systemClock as clock } from "../../../lib/world/clock.ts";
import { readArguments, UsageError } from "../../tools/command_line.ts";
import { NatsCluster } from "../../nats/nats_cluster.ts";
import { whyNoNats } from "../../nats/nats_server.ts";
import { whyNoPgBouncer, whyNoPostgres } from "../../postgres/server.ts";
import { startSetup } from "../../postgres/setup.ts";
import { Draws } from "../../robustness/simulation/draws.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import type { Callers } from "./callers.ts";
import { subjectsOf } from "./subjects.ts";

const HELP =
  `Calls entities or workflows in three processes on Deno and Bun, and kills and freezes these.

  --seconds N   how long there are faults; 60 when absent
  --seed S      decides the calls and the faults; 1 when absent
  --backend B   sqlite, postgres or nats; their servers fail too; sqlite when absent
  --pgbouncer   reaches PostgreSQL through PgBouncer
  --failover    the one fault of PostgreSQL is a failover to a synchronous standby
  --rolling     only restarts the processes in turn, with SIGTERM; then no call may fail
  --short       a rolling restart of two processes for two seconds, with deadlines for a busy machine
  --verbose     shows the logs of the processes

At the end all processes are killed, and a new one runs the remaining timers. The promises are in
tests/{entity,workflow}/check/*_rules.ts. Ends with code 1 when one is broken.`;

const OPTIONS = {
  seconds: { type: "string", default: "60" },
  seed: { type: "string", default: "1" },
  backend: { type: "string", default: "sqlite" },
  pgbouncer: { type: "boolean" },
  failover: { type: "boolean" },
  rolling: { type: "boolean" },
  short: { type: "boolean" },
  verbose: { type: "boolean" },
  help: { type: "boolean", short: "h" },
} as const;

/** Long enough for the others to declare a frozen process dead. */
const FREEZE_MS = 12_000;
/** For what only the speed of the machine decides. */
const PATIENT_MS = 90_000;
/** How long the last timers may take. */
const TIMERS_MS = 90_000;

/** Runs the check that the command line describes, and returns its exit code. */
export async function checkUnderFaults(
  load: "entities" | "workflows",
  args: readonly string[],
): Promise<number> {
  const { help, backend, short, rolling = short, verbose, ...values } = readArguments(
    args,
    OPTIONS,
  );
  const [seconds, seed] = [short ? 2 : Number(values.seconds), Number(values.seed)];
  if (help) return console.log(HELP), 0;
  if (
    !(seconds > 0) || !Number.isInteger(seed) || !["sqlite", "postgres", "nats"].includes(backend)
  ) {
    throw new UsageError("Cannot use --seconds, --seed or --backend: see --help for their values");
  }
  const whyNot =
    { nats: whyNoNats, postgres: values.pgbouncer ? whyNoPgBouncer : whyNoPostgres }[backend];
  if (whyNot) return console.log(`SKIP ${load} on ${backend}: ${whyNot}`), 0;
  await using folder = await temporaryFolder();
  await using nats = backend === "nats" ? await NatsCluster.start() : undefined;
  await using postgres = backend === "postgres" ? await startSetup(values) : undefined;
  const { backendOptions } = nats ?? postgres ?? {};
  const place = backendOptions ? { backendOptions } : { storagePath: folder.path };
  const tracePath = load === "workflows" ? `${folder.path}/trace` : undefined;
  const limits = short ? { shutdownTimeoutMs: PATIENT_MS / 2 } : {};
  await using cluster = await ProcessCluster.start({
    script: new URL("./node_script.ts", import.meta.url),
    runtimes: short ? ["deno", "bun"] : ["deno", "bun", "bun"],
    args: [JSON.stringify({ backend, ...place, idleMs: 500, tracePath, limits })],
    system: { logger: pul.silentLogger },
    startTimeoutMs: PATIENT_MS,
    stopTimeoutMs: PATIENT_MS,
    output: (line, index) => verbose && console.log(`[node ${index}] ${line}`),
  });
  const subjects = subjectsOf(tracePath);
  const onFault = (index: number) => {
    for (const subject of subjects) {
      subject.onFault?.(cluster.nodes[index]!.nodeId, clock.wallTime());
    }
  };
  const loads = await Promise.all(
    subjects.map(async ({ name, Callers }) => {
      await cluster.system.resolve(`system/entities/${name}`, { timeoutMs: 60_000 });
      return {
        name,
        callers: new Callers(new Draws(seed, name), 16, short ? PATIENT_MS : undefined),
      };
    }),
  );
  const all = loads.map(({ callers }) => callers);
  const over = AbortSignal.timeout(1_000 * seconds);
  for (const callers of all) callers.start(cluster.system, clock, 40);
  await Promise.all([
    rolling
      ? restartInTurn(cluster, over)
      : strike(cluster, new Draws(seed, "faults"), over, onFault),
    rolling ||
    nats?.rollFaults(over, ({ kind, server }) => console.log(`${kind} NATS server ${server}`)),
    rolling || postgres?.rollFaults(over, console.log),
  ]);
  await Promise.all(all.map((callers) => callers.stop(cluster.system)));
  const isAnswered = all.every(({ calls }) => calls.some(({ answer }) => answer));
  const failures = rolling ? all.flatMap(({ failures }) => failures) : [];
  for (const { index } of cluster.nodes) onFault(index); // all are killed now
  const violations = [
    ...await checkAfterCrash(cluster, all),
    ...failures.map(({ id, method, error }) => `${id} (${method}) failed: ${error}`),
  ];
  for (const { name, callers } of loads) console.log(`${name}: ${summaryOf(callers)}`);
  console.log([...violations.slice(0, 20), `${violations.length} violations`].join("\n"));
  return violations.length === 0 && isAnswered ? 0 : 1;
}

async function restartInTurn(cluster: ProcessCluster, over: AbortSignal): Promise<void> {
  for (let index = 0; !over.aborted; index = (index + 1) % cluster.nodes.length) {
    await sleep(clock, 500);
    console.log(`restart node ${index}`);
    await cluster.stop(index);
    await cluster.restart(index);
  }
}

async function strike(
  cluster: ProcessCluster,
  draws: Draws,
  over: AbortSignal,
  onFault: (index: number) => void,
): Promise<void> {
  for (let turn = 0; !over.aborted; turn++) {
    await sleep(clock, draws.int(500, 3_000));
    const { index } = draws.pick(cluster.nodes);
    const isFreeze = turn % 8 === 2;
    console.log(`${isFreeze ? "freeze" : "kill -9"} node ${index}`);
    onFault(index);
    await (isFreeze ? cluster.freeze(index) : cluster.kill(index));
    await sleep(clock, isFreeze ? FREEZE_MS : draws.int(0, 1_000));
    await (isFreeze ? cluster.thaw(index) : cluster.restart(index));
  }
}

async function checkAfterCrash(cluster: ProcessCluster, all: Callers[]): Promise<string[]> {
  console.log("kill -9 all nodes");
  await Promise.all(cluster.nodes.map(({ index }) => cluster.kill(index)));
  await cluster.restart(1);
  for (const end = clock.now() + TIMERS_MS;; await sleep(clock, 250)) {
    const violations = await Promise.all(all.map((one) => one.violations(cluster.system))).then(
      (found) => found.flat(),
      (error) => [`the state cannot be read: ${error}`],
    );
    if (violations.length === 0 || clock.now() > end) return violations;
  }
}

function summaryOf({ calls, failures, findings }: Callers): string {
  const answered = calls.filter(({ answer }) => answer).length;
  const byKind = Map.groupBy(
    failures,
    ({ error }) => pul.isPulsingError(error) ? error.kind : error,
  );
  const kinds = [...byKind].map(([kind, { length }]) => `, ${length} ${kind}`).join("");
  return `${calls.length} calls, ${answered} answers, ${findings}; ${failures.length} calls failed${kinds}`;
}
