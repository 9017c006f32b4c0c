/**
 * Checks the features of journal format 3 beside a host of 0.4.0, after it, and after a rollback.
 * All features share one cluster.
 *
 * @module
 */

import assert from "node:assert/strict";
import * as pul from "../../../../mod.ts";
import { eventually } from "../../../harness.ts";
import { startNode } from "../node_process.ts";
import { startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";
import type { start } from "./new_features_host.ts";

const PROGRAM = new URL("./new_features_host.ts", import.meta.url);

/** What a run does after its first step, by the words with which a refusal names the feature. */
const FEATURES: Record<string, (run: pul.WorkflowContext, limit: pul.StepRateLimit) => unknown> = {
  "waitFor with a list": async (run) => (await run.waitFor(["early", "other"])).value,
  'the option "key"': (run) => run.step("ship", () => "kept", { key: "tea" }),
  "continueWith": (run) => run.continueWith(),
  'the option "rateLimit"': (run, rateLimit) => run.step("ask", () => "kept", { rateLimit }),
};

/** 0.4.0 begins the runs. They meet the features beside it, go on without it, and then it returns. */
export async function refuseNewFeatures(storage: Storage): Promise<void> {
  await using old = await startNode<typeof start>("0.4.0", PROGRAM, storage);
  const ids = Object.keys(FEATURES).map(idsOf);
  const ending = idsOf("ending");
  const renamed = idsOf("renamed");
  await old.host.begin([...ids.flat(), ...ending, ...renamed]);

  const errors: string[] = [];
  const warn = (_: string, fields?: pul.LogFields) => void errors.push(`${fields?.error}`);
  const logger = { ...pul.silentLogger, warn };
  await using system = await startSystem({ seeds: [old.addr], logger });
  const planned: string[] = [];
  const limit = pul.rateLimit("api", { count: 10, perMs: 1_000, ...storage, system });
  const Order = pul.workflow("order", async (run, feature?: string) => {
    if (run.plannedAt) return await run.step("note", () => planned.push(`${run.id}`));
    if (feature === undefined) return await run.waitFor("early"); // the second round
    const options = { attempts: 1, ...(feature === "renamed" && { key: "ann" }) };
    await run.step("charge", () => assert.fail("0.4.0 has run this step"), options);
    await run.waitFor("go");
    return feature === "ending" ? "today" : await FEATURES[feature]!(run, limit);
  }, { ...storage, system, version: 1, schedule: { cron: "* * * * * *" } });
  await old.host.awaitHost(system.nodeId);
  const refused = [];
  for (const candidates of ids) refused.push(await firstRefused(Order, candidates));
  const rewound = await refuseRetryFrom(Order, ending);
  const paused = await firstPaused(Order, renamed);
  const refusal = 'Cannot use the option "schedule" in workflow "order": that needs version 0.5.0';
  await eventually(() => errors.some((error) => error.includes(refusal)));
  assert.equal(planned.length, 0);

  await old.host.leave();
  for (const id of refused) {
    await eventually(async () => {
      await Order.at(id).retry();
      return await Order.at(id).result() === "kept";
    });
  }
  await eventually(async () => {
    await Order.at(rewound).retry({ from: "go#1" });
    return await Order.at(rewound).result() === "today";
  });
  await eventually(async () => {
    await Order.at(paused).retry();
    const status = await Order.at(paused).status();
    return status.paused?.error.includes('calls "charge#=ann" without reaching') === true;
  });
  await eventually(() => planned.length > 0);
  await system.shutdown();

  await old.host.rejoin();
  for (const id of [...refused, rewound, planned[0]!]) {
    await assert.rejects(old.host.stateOf(id), /has version 3/);
  }
  await old.host.deleteSchedule();
}

/** So many ids that each of two nodes owns some. */
function idsOf(purpose: string): string[] {
  return Array.from({ length: 32 }, (_, index) => `${purpose}/${index}`);
}

/** Lets runs go on until one is refused. Those that 0.4.0 owns run its own code, and end. */
async function firstRefused(runs: Pick<pul.Workflows, "at">, ids: string[]): Promise<string> {
  for (const id of ids) {
    await runs.at(id).send("go");
    const error = await runs.at(id).result().then(() => {}, (error) => error);
    if (error === undefined) continue;
    assert.equal(error.kind, "unsupported");
    assert.ok(error.message.startsWith(`Cannot use ${id.split("/")[0]} in`), error.message);
    assert.match(error.message, /that needs version 0\.5/);
    return id;
  }
  assert.fail("0.4.0 owns all runs");
}

/** A key on a finished step pauses the run. If it failed, a retry would run that step again. */
async function firstPaused(runs: Pick<pul.Workflows, "at">, ids: string[]): Promise<string> {
  for (const id of ids) {
    await runs.at(id).send("go");
    await eventually(async () => {
      const { paused, endedAt } = await runs.at(id).status();
      return (paused ?? endedAt) !== undefined;
    });
    const { state, error } = await runs.at(id).status();
    if (state === "done") continue;
    assert.equal(state, "waiting", error);
    return id;
  }
  assert.fail("0.4.0 owns all runs");
}

/** Ends runs until each host has refused a retry from a step. Returns a run that 0.4.0 has ended. */
async function refuseRetryFrom(runs: Pick<pul.Workflows, "at">, ids: string[]): Promise<string> {
  const byResult = new Map<unknown, string>();
  for (const id of ids) {
    await runs.at(id).send("go");
    byResult.set(await runs.at(id).result(), id);
    await assert.rejects(runs.at(id).retry({ from: "go#1" }), {
      kind: "unsupported",
      message:
        /^Cannot use the option "from" of retry in workflow "order": that needs version 0\.5/,
    });
    if (byResult.size === 2) return byResult.get(undefined)!;
  }
  assert.fail("one host owns all runs");
}
