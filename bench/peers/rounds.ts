/**
 * Runs the comparison on the runtime of this process, and prints the rates as JSON.
 *
 * `rounds.ts <rounds> <milliseconds> <row>...`. In each round every contestant gets new processes.
 * They all stay alive and take short turns, because a shared machine changes its speed within
 * seconds.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import process from "node:process";
import { NatsProcess, whyNoNats } from "../../tests/nats/nats_server.ts";
import { Peer } from "../processes.ts";
import { type Distance, type PeerRow, ROWS } from "./rows.ts";

/** Operations per second in each round, by row and contestant. */
export type Rates = Record<string, Record<string, number[]>>;

/** The processes of one contestant in one round. */
interface Team {
  readonly name: string;
  readonly pids: readonly (number | undefined)[];
  /** Returns that many clients, and starts those that are missing. */
  clients(count: number): Promise<readonly Peer[]>;
}

/** The measured turns of each contestant in one round. */
const TURNS = 4;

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
    await using stack = new AsyncDisposableStack();
    const teams: Team[] = [];
    for (const name of new Set(rows.flatMap(contestantsOf))) {
      teams.push(await startTeam(name, distance, stack));
    }
    if (round % 2 === 1) teams.reverse();
    for (const row of rows) {
      await play(row, teams.filter(({ name }) => contestantsOf(row).includes(name)));
    }
  }
}
console.log(JSON.stringify(rates));

function contestantsOf({ peers }: PeerRow): readonly string[] {
  return ["control", "pulsing", ...peers.filter((name) => name !== "nats" || !whyNoNats)];
}

async function startTeam(
  name: string,
  distance: Distance,
  stack: AsyncDisposableStack,
): Promise<Team> {
  const broker = name === "nats" ? stack.use(await NatsProcess.start([])) : undefined;
  const pids = broker === undefined ? [] : [broker.pid];
  const start = async (role: string, address = "") => {
    const started = await Peer.start<string>("peers/player.ts", [name, role, address]);
    pids.push(stack.use(started.peer).pid);
    return started;
  };
  const server = distance === "remote" ? await start("serve", broker?.address) : undefined;
  const started: Peer[] = [];
  const clients = async (count: number) => {
    const length = count - started.length;
    const added = await Promise.all(Array.from({ length }, () => start(distance, server?.ready)));
    started.push(...added.map(({ peer }) => peer));
    return started.slice(0, count);
  };
  return { name, pids, clients };
}

/** Warms each team up, lets them take turns, and notes the mean rate of each. */
async function play(row: PeerRow, teams: readonly Team[]): Promise<void> {
  const clients = new Map<Team, readonly Peer[]>();
  for (const team of teams) clients.set(team, await team.clients(row.clients ?? 1));
  const run = (team: Team, samples: number) =>
    rateOf(row, clients.get(team) ?? [], samples * Number(sampleMs));
  using _pinned = row.isOnOneCore && pinToOneCore(teams.flatMap(({ pids }) => pids));
  for (const team of teams) await run(team, row.warmUp);
  const sums = new Map<Team, number>();
  for (let turn = 0; turn < TURNS; turn++) {
    for (const team of turn % 2 === 0 ? teams : teams.toReversed()) {
      sums.set(team, (sums.get(team) ?? 0) + await run(team, 1));
    }
  }
  for (const [{ name }, sum] of sums) ((rates[row.name] ??= {})[name] ??= []).push(sum / TURNS);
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
