/**
 * A node with parents and children. Its argument is a folder for sqlite, or `postgres:` and the folder
 * with the socket of PostgreSQL.
 *
 * @module
 */

import process from "node:process";
import * as pul from "../../mod.ts";
import { sleep } from "../../lib/world/clock.ts";
import { collect } from "../../tests/leak/collector.ts";
import { expectCount, inFlight } from "../harness.ts";
import { type FanOutKind, fanOutSeconds, KEYS, obey, PER_KEY } from "./commands.ts";

/** The queued runs that stay in memory, however many there are. */
const AWAKE = 500;

const place = `${process.argv.at(-1)}`;
const [, socket] = place.split("postgres:");
const url = `postgresql://bench@localhost/postgres?host=${socket}`;
const system = await pul.actorSystem();
const options: pul.WorkflowOptions = socket === undefined
  ? { system, storagePath: place }
  : { system, backend: "postgres", backendOptions: { url, schema: `bench_${process.pid}` } };

const child = (run: pul.WorkflowContext, _key: string) => run.step("add", () => 1);
const CHILDREN = {
  free: pul.workflow("free", child, options),
  limited: pul.workflow("limited", child, {
    ...options,
    concurrency: { key: (_id, key) => key, perKey: PER_KEY },
  }),
};

const Parent = pul.workflow("parent", async (run, kind: FanOutKind, length: number) => {
  const ask = (_: unknown, n: number) =>
    run.child("ask", CHILDREN[kind], { args: [`${n % KEYS}`] });
  const results = await Promise.all(Array.from({ length }, ask));
  return results.reduce((sum, result) => sum + result, 0);
}, options);

/** The noisy key has no slot, so all its runs stay queued. */
const Tenants = pul.workflow("tenants", child, {
  ...options,
  maxAwake: AWAKE,
  concurrency: { key: (_id, key) => key, perKey: (key) => key === "noisy" ? 0 : 1 },
});

let ids = 0;
let queued = 0;

await obey({
  fanOut: fanOutSeconds(runParent),

  /** Milliseconds of CPU time for each child. */
  async childCost(parents: number, children: number): Promise<number> {
    const before = process.cpuUsage();
    for (let n = 0; n < parents; n++) {
      expectCount(await runParent(nextId(), "free", children), children);
    }
    const { user, system } = process.cpuUsage(before);
    return (user + system) / 1_000 / (parents * children);
  },

  /** Megabytes of the heap once so many runs are queued, and the least time for a run of another key. */
  async queue(runs: number): Promise<number[]> {
    await inFlight(runs - queued, 256, async (index) => {
      await Tenants.at(nextId()).start("noisy");
      return index;
    });
    queued = runs;
    for (let rounds = 0; rounds < 3; rounds++) await sleep(pul.systemClock, 500).then(collect);
    const heapMegabytes = process.memoryUsage().heapUsed / 1e6;
    const times = [];
    for (let n = 0; n < 20; n++) times.push(await timeOfQuietRun());
    return [heapMegabytes, Math.min(...times)];
  },
});

async function runParent(id: string, kind: FanOutKind, children: number): Promise<number> {
  await Parent.at(id).start(kind, children);
  return await Parent.at(id).result();
}

async function timeOfQuietRun(): Promise<number> {
  const began = performance.now();
  const run = Tenants.at(nextId());
  await run.start("quiet");
  await run.result();
  return performance.now() - began;
}

function nextId(): string {
  ids++;
  return `${ids}`;
}
