/**
 * One process of `rate_limit_check.ts`. This script makes room in the limit for one step at a time.
 * So it counts turns, and the speed of the machine does not matter.
 */

import assert from "node:assert/strict";
import process from "node:process";
import * as pul from "../../../../mod.ts";
import { StepwiseLimit } from "../../stepwise_limit.ts";
import { dieWith, liveHeapMb, type Scene, settledGrowthMb, startMany, until } from "./scene.ts";

/** The turns that each process gives. */
const TURNS = 10;
/** The most by which a backlog of any size may grow the heap. The cache below is part of it. */
const MAX_GROWTH_MB = 8;
/** A node keeps the runs that have waited last in a cache. The default of 32 MiB would hide a leak. */
const limits = { idleRunBytes: 1_000_000 };

const { runs, storage, isRestart }: Scene = JSON.parse(process.argv[2]!);
const system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger, limits });
/** The ids of the runs whose step has begun in this process, in order. */
const begun: string[] = [];

await warmUp();
const emptyMb = await liveHeapMb();
const limit = new StepwiseLimit("api", isRestart ? 1 + TURNS : 1, { ...storage, system });
const Ingest = declare("ingest", limit.declared, (id) => void begun.push(id));
const filled = isRestart ? "" : `filled in ${await fill()} s, `;
await limit.admit(0);
await until(() => limit.waiting >= runs);
const growthMb = await settledGrowthMb(emptyMb, MAX_GROWTH_MB);
assert.ok(growthMb < MAX_GROWTH_MB, `the backlog has grown the heap by ${growthMb} MB`);

begun.length = 0;
const turns = await turnsUntil(await enqueue("quiet"));
assert.ok(turns <= 2, `the other tenant's step has waited for ${turns} turns`);
for (const tenant of ["first", "second"]) await enqueue(tenant);
for (const tenant of ["busy", "third"]) assert.equal(await turnsUntil(await enqueue(tenant, 9)), 1);
// The next process finds the same situation: the window is full, and only the busy tenant waits.
while (begun.length < TURNS) await takeTurn();
await until(async () => (await Ingest.counts()).done === 1 + (isRestart ? 2 : 1) * TURNS);
dieWith(
  `${filled}${growthMb.toFixed(1)} MB more than the ${emptyMb.toFixed(1)} MB of an empty line, ` +
    `another tenant's step began in turn ${turns}, and an urgent one in turn 1`,
);

function declare(name: string, rateLimit: pul.StepRateLimit, work: (id: string) => void) {
  const body = (run: pul.WorkflowContext, _priority: number) =>
    run.step("work", () => work(`${run.id}`), { rateLimit });
  return pul.workflow(name, body, { ...storage, system, priority: (_id, priority) => priority });
}

/** Loads and compiles the code that runs need, so that it does not count as the backlog's. */
async function warmUp(): Promise<void> {
  const name = `warm-up-${isRestart}`;
  const rateLimit = pul.rateLimit(name, { ...storage, system, count: 100, perMs: 100 });
  const WarmUp = declare(name, rateLimit, () => {});
  await startMany(Math.min(runs, 300), async (index) => {
    const run = WarmUp.at(["any", `${index}`]);
    await run.start(0);
    await run.result();
    await run.$delete();
  });
}

/** Puts the busy tenant's runs into the line. Returns how many seconds it took. */
async function fill(): Promise<number> {
  const began = performance.now();
  await startMany(runs + 2 * TURNS, (index) => Ingest.at(["busy", `${index}`]).start(0));
  await until(() => limit.waiting === runs + 2 * TURNS - 1 && begun.length === 1);
  return Math.round((performance.now() - began) / 1_000);
}

/** Starts a run, and returns its id once its step is in the line. */
async function enqueue(tenant: string, priority = 0): Promise<string> {
  const id = [tenant, isRestart ? "after" : "before"];
  await Ingest.at(id).start(priority);
  await until(async () => (await Ingest.at(id).status()).steps[0]?.rateLimit !== undefined);
  return `${id}`;
}

/** Admits one step after the other until that of a run has begun, and counts them. */
async function turnsUntil(id: string): Promise<number> {
  const before = begun.length;
  while (begun.at(-1) !== id && begun.length < before + TURNS) await takeTurn();
  return begun.length - before;
}

async function takeTurn(): Promise<void> {
  const before = begun.length;
  await limit.admit(1);
  await until(() => begun.length > before);
}
