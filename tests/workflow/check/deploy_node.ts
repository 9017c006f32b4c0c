/** A node of the deploy check. Its runs are always in a step, and note what happens to each. */

import { appendFileSync } from "node:fs";
import process from "node:process";
import * as pul from "../../../mod.ts";
import { joinTestCluster, type TestNodeOptions } from "../../../lib/testing/mod.ts";
import { sleep } from "../../../lib/base/platform/clock.ts";

/** The argument of the process, as JSON. */
export interface NodeSettings {
  readonly storage: pul.WorkflowOptions;
  readonly logPath: string;
  readonly stepMs: number;
  readonly init: TestNodeOptions;
}

/** A line of the log, as JSON. */
export interface StepNote {
  readonly kind: "began" | "aborted";
  readonly run: string;
  readonly stepId: string;
  readonly at: number;
}

const { storage, logPath, stepMs, init }: NodeSettings = JSON.parse(
  process.argv.at(-1)!,
);

pul.workflow("agent", async (run) => {
  const think = async ({ stepId, signal, emit }: pul.StepContext) => {
    const note = (kind: StepNote["kind"]) => {
      const line: StepNote = { kind, run: `${run.id}`, stepId, at: Date.now() };
      appendFileSync(logPath, `${JSON.stringify(line)}\n`);
    };
    note("began");
    signal.addEventListener("abort", () => note("aborted"));
    await sleep(pul.systemClock, stepMs, signal);
    await emit("an answer");
  };
  for (;;) await run.step("model", think, { attempts: 1 });
}, storage);

await joinTestCluster(init);
