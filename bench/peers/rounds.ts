/**
 * Runs the comparison on the runtime of this process, and prints the rates as JSON.
 *
 * `rounds.ts <rounds> <milliseconds> <row>...`. In each round every contestant gets new processes.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import process from "node:process";
import { NatsProcess, whyNoNats } from "../../tests/nats_server.ts";
import { Peer } from "../processes.ts";
import { type Distance, type PeerRow, ROWS } from "./rows.ts";

/** Operations per second in each round, by row and contestant. */
export type Rates = Record<string, Record<string, number[]>>;

/** The cores that this process may use; `undefined` where processes cannot be pinned. */
const CORES = process.platform === "linux"
  ? /Cpus_allowed_list:\s*(\S+)/.exec(readFileSync("/proc/self/status", "utf8"))?.[1]
  : undefined;

const [, , rounds, sampleMs, ...rowNames] = process.argv;
const chosen = ROWS.filter(({ name }) => rowNames.includes(name));
const rates: Rates = {};

if (whyNoNats !== undefined) console.error(`SKIP nats: ${whyNoNats}`);
if (CORES === undefined) console.error("SKIP pinning to one core: it needs Linux");
for (let round = 0; round < Number(rounds); round++) {
  for (const [distance, rows] of Map.groupBy(chosen, (row) => row.distance)) {
    const names = [...new Set(rows.flatMap(contestantsOf))];
    for (const name of round % 2 === 0 ? names : names.reverse()) {
      await play(name, distance, rows.filter((row) => contestantsOf(row).includes(name)));
    }
  }
}
console.log(JSON.stringify(rates));

function contestantsOf({ peers }: PeerRow): readonly string[] {
  return ["control", "pulsing", ...peers.filter((name) => name !== "nats" || !whyNoNats)];
}

async function play(name: string, distance: Distance, rows: readonly PeerRow[]): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const broker = name === "nats" ? stack.use(await NatsProcess.start([])) : undefined;
  const pids = broker === undefined ? [] : [broker.pid];
  const start = async (role: string, address = "") => {
    const started = await Peer.start<string>("peers/player.ts", [name, role, address]);
    pids.push(stack.use(started.peer).pid);
    return started;
  };
  const server = distance === "remote" ? await start("serve", broker?.address) : undefined;
  const clients: Peer[] = [];
  for (const row of rows) {
    const length = (row.clients ?? 1) - clients.length;
    const added = await Promise.all(Array.from({ length }, () => start(distance, server?.ready)));
    clients.push(...added.map(({ peer }) => peer));
    await rateOf(row, clients, row.warmUp * Number(sampleMs));
    using _pinned = row.isOnOneCore && pinToOneCore(pids);
    ((rates[row.name] ??= {})[name] ??= []).push(await rateOf(row, clients, Number(sampleMs)));
  }
}

async function rateOf({ name }: PeerRow, clients: readonly Peer[], ms: number): Promise<number> {
  const startedAt = performance.now();
  const counts = await Promise.all(clients.map((client) => client.ask<number>(`${name} ${ms}`)));
  return counts.reduce((sum, count) => sum + count) / (performance.now() - startedAt) * 1_000;
}

function pinToOneCore(pids: readonly (number | undefined)[]): Disposable | undefined {
  if (CORES === undefined) return undefined;
  const pin = (cores: string) => {
    for (const pid of pids) execFileSync("taskset", ["-a", "-c", "-p", cores, `${pid}`]);
  };
  pin(`${parseInt(CORES)}`);
  return { [Symbol.dispose]: () => pin(CORES) };
}
