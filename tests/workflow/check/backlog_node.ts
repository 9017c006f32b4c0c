/**
 * Builds one backlog, works it off, and prints its figures as JSON. `backlog_check.ts` starts it.
 *
 * The last step of each run waits until all other runs are queued, so the backlog reaches its full
 * length on a machine of any speed.
 */

import assert from "node:assert/strict";
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import * as pul from "../../../mod.ts";
import { collect } from "../../robustness/leak/collector.ts";

/** One backlog. Each run holds a text of `bytes`, and `total` of them may execute at once. */
export interface Backlog {
  /** A name in `CAUSES`, or "timers of entities". */
  readonly cause: string;
  readonly runs: number;
  readonly bytes: number;
  readonly total: number;
  readonly storage: Pick<pul.WorkflowOptions, "backend" | "backendOptions" | "storagePath">;
}

/** How runs come to rest, and what wakes them. Without `wake`, a restart after two days does. */
interface Cause {
  rest(run: pul.WorkflowContext): Promise<unknown>;
  wake?(run: pul.WorkflowRun): Promise<unknown>;
}

const DAY = 86_400_000;

const sleep = (run: pul.WorkflowContext) => run.sleep("night", { afterMs: DAY });
const waitFor = (run: pul.WorkflowContext) => run.waitFor("go");
const callProvider = () => assert.ok(isMorning);
const send = (run: pul.WorkflowRun) => run.send("go");
const ONE_DAY_LATER: pul.StepOptions = { minBackoffMs: DAY, maxBackoffMs: DAY };

const CAUSES: Record<string, Cause> = {
  "sleeps": { rest: sleep },
  "limits per key": { rest: sleep },
  "paused runs": { rest: sleep },
  "pauses between attempts": { rest: (run) => run.step("call", callProvider, ONE_DAY_LATER) },
  "children": { rest: (run) => run.child("child", pul.workflow("child")) },
  "events": { rest: waitFor, wake: send },
  "cancels": { rest: waitFor, wake: (run) => run.cancel() },
  "retries": {
    rest: (run) => run.step("call", callProvider, { attempts: 1 }),
    wake: (run) => run.retry(),
  },
};

const { cause, runs, bytes, total, storage }: Backlog = JSON.parse(process.argv[2]!);
const ids = Array.from({ length: runs }, (_, n) => `${n}`);
const allQueued = Promise.withResolvers<void>();
let system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
let isMorning = false;
let gathered = 0;
let finished = 0;
let peakBytes = 0;

// A full collection is slow, so larger backlogs are sampled less often.
const sampler = setInterval(sampleHeap, 2_000 + runs / 5);
if (cause === "timers of entities") await ringTimers();
else await wakeRuns(CAUSES[cause]!);
clearInterval(sampler);
await system.shutdown();
// deno-lint-ignore no-console -- the check reads this line
console.log(JSON.stringify({ finished, peakMb: Math.round(peakBytes / 1e6) }));

async function wakeRuns({ rest, wake }: Cause): Promise<void> {
  let Digest = declare(rest, 2);
  await startAll((id) => Digest.at(id).start());
  await until(async () => await countResting(Digest) === runs);
  if (cause === "children") await untilCount(pul.workflow("child"), "waiting", runs);
  if (cause === "paused runs") {
    await restartLater();
    Digest = declare(rest, 1);
    const listPaused = () => Array.fromAsync(Digest.list({ paused: true, limit: runs }));
    await until(async () => (await listPaused()).length === runs, 5_000); // it reads each run
  }
  isMorning = true;
  if (wake === undefined) {
    await restartLater();
    Digest = declare(rest, 2);
  } else await Promise.all(ids.map((id) => wake(Digest.at(id))));
  if (cause !== "cancels") await untilCount(Digest, "queued", runs - total);
  sampleHeap();
  allQueued.resolve();
  await until(() => finished >= runs);
  await untilCount(Digest, cause === "cancels" ? "cancelled" : "done", runs);
}

function declare(rest: Cause["rest"], version: number) {
  const perKey = { key: (id: pul.EntityKey) => `${Number(id) % total}`, perKey: 1 };
  const concurrency = cause === "limits per key" ? perKey : { total };
  if (cause === "children") pul.workflow("child", sleep, { ...storage, system });
  return pul.workflow("digest", async (run) => {
    const text = await run.step("gather", gather);
    try {
      await rest(run);
    } catch (error) {
      if (run.signal.aborted) await run.step("clean up", () => finish(text));
      throw error;
    }
    await run.step("write", () => allQueued.promise.then(() => finish(text)));
  }, { ...storage, system, concurrency, version });
}

async function ringTimers(): Promise<void> {
  class Reminder {
    state = { text: "" };
    async set() {
      this.state.text = gather();
      await pul.context().schedule<Reminder>("ring", { afterMs: DAY }).ring();
    }
    async ring() {
      await pause(5_000);
      finish(this.state.text);
    }
  }
  const Reminders = pul.entity(Reminder, { name: "Reminder", ...storage, system });
  await startAll((id) => Reminders.at(id).set());
  await restartLater();
  pul.entity(Reminder, { name: "Reminder", ...storage, system });
  await until(() => finished >= runs);
}

function gather(): string {
  gathered++;
  return "x".repeat(bytes);
}

function finish(text: string): void {
  assert.equal(text.length, bytes);
  finished++;
}

/** Starts as many runs at a time as there are slots, which is faster than through the queue. */
async function startAll(start: (id: string) => Promise<unknown>): Promise<void> {
  for (let from = 0; from < runs; from += total) {
    await Promise.all(ids.slice(from, from + total).map(start));
    while (gathered < from + total) await pause(1);
  }
}

/** Replaces the node with one whose wall clock is two days ahead, so that all timers are due. */
async function restartLater(): Promise<void> {
  await system.shutdown();
  const { now } = Date;
  Date.now = () => now() + 2 * DAY;
  system = await pul.actorSystem({ storage: "memory", logger: pul.silentLogger });
}

/** A run that pauses between attempts counts as running. */
async function countResting(workflow: Pick<pul.Workflows, "counts">): Promise<number> {
  const { waiting, failed, running } = await workflow.counts();
  return cause === "pauses between attempts" ? running : waiting + failed;
}

function untilCount(
  workflow: Pick<pul.Workflows, "counts">,
  state: "waiting" | "queued" | "cancelled" | "done",
  count: number,
): Promise<void> {
  return until(async () => (await workflow.counts({ system }))[state] >= count);
}

async function until(
  isSo: () => boolean | Promise<boolean>,
  pauseMs = Math.max(100, runs / 50),
): Promise<void> {
  while (!await isSo()) await pause(pauseMs);
}

function sampleHeap(): void {
  collect();
  peakBytes = Math.max(peakBytes, process.memoryUsage().heapUsed);
}
