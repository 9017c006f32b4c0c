/**
 * The rows of the comparison: their work, who takes part, and the targets.
 *
 * @module
 */

import { expectCount, inFlight, oneAtATime } from "../harness.ts";
import { type Session, tokenAt } from "./contestant.ts";

/** Where the called code runs. */
export type Distance = "remote" | "worker" | "local";

/** One kind of work. */
export interface PeerRow {
  readonly name: string;
  readonly distance: Distance;
  /** The files in `contestants/` that run besides `control` and `pulsing`. */
  readonly peers: readonly string[];
  /** The ratio to the control that Pulsing aims at. */
  readonly target: { readonly deno: number; readonly bun: number };
  /**
   * The warm-up of each contestant, as a multiple of the time of one turn. Bun takes more than a
   * second to optimize the path of a remote call, and until then runs it at a tenth of its rate.
   */
  readonly warmUp: number;
  /** Runs on one core: on two, most of the time of a single call goes to waking the other core. */
  readonly isOnOneCore?: true;
  /** The number of client processes; 1 when absent. */
  readonly clients?: number;
  /** Does some operations, checks them, and returns how many there were. */
  run(session: Session): Promise<number>;
}

const ITEMS = 100_000;
const TELLS = 10_000;
const ACTORS = 20_000;
const NETWORK = ["socket_io", "nats", "ws", "capnweb"];

/** Rows of one distance share their processes, so each one is a warm-up for the next. */
export const ROWS: readonly PeerRow[] = [
  {
    name: "remote-256",
    warmUp: 10,
    distance: "remote",
    peers: NETWORK,
    target: { deno: 0.9, bun: 0.6 },
    run: askMany,
  },
  {
    name: "remote-one",
    warmUp: 7,
    distance: "remote",
    peers: NETWORK,
    target: { deno: 0.9, bun: 0.9 },
    isOnOneCore: true,
    run: askOne,
  },
  {
    name: "stream",
    warmUp: 4,
    distance: "remote",
    peers: NETWORK,
    target: { deno: 0.8, bun: 0.4 },
    run: readStream,
  },
  {
    name: "four-clients",
    warmUp: 24, // five processes compile on two cores, which takes Bun about 3 s
    distance: "remote",
    peers: ["socket_io", "ws"],
    target: { deno: 0.8, bun: 0.6 },
    clients: 4,
    run: askMany,
  },
  {
    name: "worker-256",
    warmUp: 10,
    distance: "worker",
    peers: ["comlink"],
    target: { deno: 1.5, bun: 0.8 },
    run: askMany,
  },
  {
    name: "worker-one",
    warmUp: 10,
    distance: "worker",
    peers: ["comlink"],
    target: { deno: 0.7, bun: 0.6 },
    isOnOneCore: true,
    run: askOne,
  },
  {
    name: "local-ask",
    warmUp: 3,
    distance: "local",
    peers: ["moleculer"],
    target: { deno: 0.5, bun: 0.45 },
    run: askOne,
  },
  {
    name: "local-tell",
    warmUp: 2,
    distance: "local",
    peers: ["moleculer", "nact"],
    target: { deno: 0.35, bun: 0.3 },
    run: tell,
  },
  {
    name: "spawn",
    warmUp: 5,
    distance: "local",
    peers: ["nact"],
    target: { deno: 0.5, bun: 0.4 },
    run: spawnAndStop,
  },
];

function askOne({ echo }: Session): Promise<number> {
  return oneAtATime(200, echo);
}

function askMany({ echo }: Session): Promise<number> {
  return inFlight(2_560, 256, echo);
}

async function readStream(session: Session): Promise<number> {
  let read = 0;
  await session.stream(ITEMS, (token) => read += token === tokenAt(read) ? 1 : NaN);
  expectCount(read, ITEMS);
  return ITEMS;
}

async function tell(session: Session): Promise<number> {
  expectCount(await session.tell(TELLS), TELLS);
  return TELLS;
}

async function spawnAndStop(session: Session): Promise<number> {
  expectCount(await session.spawnAndStop(ACTORS), 2 * ACTORS);
  return ACTORS;
}
