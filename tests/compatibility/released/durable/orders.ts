/**
 * Brings runs to each stage, and from there to their end. Today and the releases run this same file.
 *
 * @module
 */

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { ActorSystem, RunStatus, Workflow, WorkflowRun } from "../../../../mod.ts";
import { pul } from "../package.ts";
import type { Storage } from "../stateful_host.ts";
import { order, type Stage, STAGES, VALUE, type Workshop } from "./order_workflow.ts";

const POLL_MS = 20;
const PATIENCE_MS = 60_000;

/** The stages at which a run stays in a successor too, until somebody calls it. */
export const RESTING: readonly Stage[] = [
  "done",
  "in a long retry pause",
  "long asleep",
  "waiting",
  "failed",
  "cancelled",
];

/** What the middle of the workflow returns. The other stages end by a cancel. */
const RESULTS: Partial<Record<Stage, unknown>> = {
  done: "at once",
  "in a step": "worked",
  "in a retry pause": 2,
  asleep: undefined,
  "waiting with a timeout": "PulsingTimeoutError",
  waiting: ["fast", "slow", VALUE, "sent twice", "sent last"],
  failed: "repaired",
};

/** The step that hangs in the first process. */
const HANGING: Partial<Record<Stage, string>> = { "in a step": "work#1", "cleaning up": "undo#1" };

/** The ids of some runs for each of the stages. */
export function runIds(copies: number, stages: readonly Stage[] = STAGES): string[] {
  return stages.flatMap((stage) => Array.from({ length: copies }, (_, n) => `${stage}/${n}`));
}

/** The stage in the id of a run. */
export function stageOf(id: string): Stage {
  return id.split("/")[0] as Stage;
}

/** The runs as one node sees them. The node hosts them too. */
export class Orders {
  readonly all: Workflow<[Stage, unknown]>;

  constructor(system: ActorSystem, storage: Storage, workshop: Workshop) {
    this.all = pul.workflow(
      "order",
      (run, stage: Stage, argument: unknown) => order(workshop, run, stage, argument),
      { ...storage, system },
    );
  }

  /** Starts a run, and returns when it is stored at its stage. */
  async begin(id: string): Promise<void> {
    const run = this.all.at(id);
    const stage = stageOf(id);
    assert.equal(await run.start(stage, VALUE), true);
    if (stage === "cancelled" || stage === "cleaning up") {
      await until(run, ({ waitingFor }) => waitingFor.includes("never"));
      await run.cancel();
    }
    if (stage === "waiting") {
      await run.send("early", "sent twice", { id: "1" });
      await run.send("fast", "fast");
      await until(run, ({ waitingFor }) => waitingFor.includes("approval"));
      await run.send("slow", "slow");
    }
    await until(run, (status) => isAt(stage, status));
  }

  /** Does what a run needs to end, and asserts its result and its output. */
  async finish(id: string): Promise<void> {
    const run = this.all.at(id).$with({ timeoutMs: PATIENCE_MS });
    const stage = stageOf(id);
    assert.equal(await run.start(stage, "another argument"), false);
    await resume(run, stage);
    if (stage in RESULTS) {
      assert.deepEqual(await run.result(), {
        argument: VALUE,
        first: VALUE,
        repeated: [1, 2],
        caught: ["RangeError", "out of stock", "deep"],
        middle: RESULTS[stage],
      });
    } else await assert.rejects(run.result(), { kind: "cancelled" });
    const output = outputOf(stage);
    assert.deepEqual(await Array.fromAsync(run.output()), output);
    assert.deepEqual(await Array.fromAsync(run.output({ from: 1 })), output.slice(1));
  }
}

function isAt(stage: Stage, { state, steps, outputLength }: RunStatus): boolean {
  if (stage === "done" || stage === "failed" || stage === "cancelled") return state === stage;
  if (stage in HANGING) return outputLength === 2;
  const open = steps.filter((step) => step.state === "waiting");
  return open.length === 1 && state === (stage.endsWith("retry pause") ? "running" : "waiting");
}

async function resume(run: WorkflowRun<[Stage, unknown]>, stage: Stage): Promise<void> {
  if (stage === "long asleep" || stage === "in a long retry pause") await run.cancel();
  if (stage === "failed") {
    await assert.rejects(run.result(), { code: 402, message: "no", details: VALUE });
    await run.retry();
  }
  if (stage === "waiting") {
    await run.send("early", "is ignored for its id", { id: "1" });
    await run.send("early", "sent last");
    await run.send("approval", VALUE);
  }
}

function outputOf(stage: Stage): unknown[] {
  const item = (step: string, value: unknown) => ({ kind: "item", step, value });
  const events: object[] = [item("first#1", VALUE)];
  const step = HANGING[stage];
  if (step) events.push(item(step, "draft"), { kind: "retry", step }, item(step, "final"));
  if (stage in RESULTS) events.push(item("last#1", "end"));
  return events.map((event, index) => ({ ...event, index }));
}

async function until(
  run: Pick<WorkflowRun, "status">,
  holds: (status: RunStatus) => boolean,
): Promise<void> {
  const deadline = performance.now() + PATIENCE_MS;
  for (let status = await run.status(); !holds(status); status = await run.status()) {
    assert.ok(performance.now() < deadline, `the run stays at ${JSON.stringify(status)}`);
    await sleep(POLL_MS);
  }
}
