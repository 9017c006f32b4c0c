/**
 * Checks that children and limits ask for an upgrade while 0.2.0 hosts one of their workflows.
 *
 * @module
 */

import assert from "node:assert/strict";
import * as pul from "../../../../mod.ts";
import { eventually } from "../../../harness.ts";
import { startNode } from "../node_process.ts";
import { startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";
import type { start } from "./finding_host.ts";

const PROGRAM = new URL("./finding_host.ts", import.meta.url);

/** 0.2.0 hosts the workflow "fate" first alone, then beside today, and then leaves. */
export async function refuseTeams(storage: Storage): Promise<void> {
  await using old = await startNode<typeof start>("0.2.0", PROGRAM, storage);
  await using system = await startSystem({ seeds: [old.addr] });
  const options = { ...storage, system };
  const Kid = pul.workflow("kid", () => 1, options);
  const Parent = pul.workflow("parent", (run) => run.child("ask", pul.workflow("fate")), options);
  const refusedParent = await refusedRun(Parent, /start a child of/);
  {
    await using fate = pul.workflow("fate", (run) => run.child("ask", Kid), options);
    await refusedRun(fate, /use children in/);
  }
  const limited = pul.workflow("fate", () => 2, { ...options, concurrency: { total: 1 } });
  await refusedRun(limited, /limit the runs of/);

  await old.host.leave();
  await eventually(async () => {
    await refusedParent.retry();
    return await refusedParent.result() === 2;
  });
}

/** Starts runs until one is refused. Those that 0.2.0 owns run its own code, and pass. */
async function refusedRun(runs: pul.Workflows<[]>, reason: RegExp): Promise<pul.WorkflowRun<[]>> {
  const { run, error } = (await eventually(async () => {
    const run = runs.at(crypto.randomUUID());
    return await run.start().then(() => run.result()).then(() => {}, (error) => ({ run, error }));
  }))!;
  assert.match(error.message, reason);
  assert.match(error.message, /"fate": that needs version 0\.3\.0/);
  assert.equal(error.kind, "unsupported");
  return run;
}
