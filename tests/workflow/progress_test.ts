/** The stream that has a run's output and its progress. */

import assert from "node:assert/strict";
import * as pul from "../../mod.ts";
import { TestCluster } from "../../lib/testing/mod.ts";
import { followRun } from "../../lib/services/workflow/run_handle.ts";
import type { FollowedEvent } from "../../lib/services/workflow/workflow_types.ts";
import { test } from "../harness.ts";

/** Starts two nodes, whose workflow emits "a" in a step of the given name, waits, and emits "b". */
function start(nameOfStep: () => string): Promise<TestCluster> {
  return TestCluster.start(2, {
    logger: pul.silentLogger,
    onStart({ index, system }) {
      if (index === 0) return;
      const name = nameOfStep();
      pul.workflow("letters", async (run) => {
        await run.step(name, ({ emit }) => emit("a"));
        await run.waitFor("go");
        await run.step("last", ({ emit }) => emit("b"));
      }, { system, version: 1 });
    },
  });
}

function runOf(cluster: TestCluster): pul.WorkflowRun {
  return pul.workflow("letters").at("1", { system: cluster.at(0).system });
}

/** Returns a list that gets each event as a line, unless it only says that the run works. */
function linesOf(events: AsyncIterable<FollowedEvent>): string[] {
  const lines: string[] = [];
  void Array.fromAsync(events, (event) => {
    const line = `${event.index} ${textOf(event)}`;
    const isRepeated = event.kind === "progress" && line === lines.at(-1);
    if (!isRepeated && !line.endsWith("running")) lines.push(line);
  });
  return lines;
}

function textOf(event: FollowedEvent): string {
  if (event.kind !== "progress") return Object(event).value;
  const { state, paused, waitingFor } = event.progress;
  return paused ? "paused" : [state, ...waitingFor].join(" for ");
}

test("a run tells its waits and its end at their places in the output, from any index", async () => {
  await using cluster = await start(() => "first");
  const run = runOf(cluster);
  assert.deepEqual(Object((await followRun(run, 0).next()).value).progress.state, "not-started");
  await run.start();
  const readers = [0, Infinity].map((from) => linesOf(followRun(run, from)));
  await cluster.advance(100);
  readers.push(linesOf(followRun(run, 1)));
  await cluster.advance(100);
  await run.send("go");
  await cluster.advance(100);
  assert.deepEqual(readers, [
    ["0 a", "0 waiting for go", "1 b", "1 done"],
    ["0 waiting for go", "1 done"],
    ["0 waiting for go", "1 b", "1 done"],
  ]);
});

test("a reader is told of a pause, and goes on across restarts of the run's host", async () => {
  let name = "first";
  await using cluster = await start(() => name);
  const run = runOf(cluster);
  await run.start();
  const lines = linesOf(followRun(run, 0));
  await cluster.advance(100);
  for (name of ["renamed", "first"]) {
    cluster.kill(1);
    await cluster.restart(1);
    await cluster.advance(10_000);
    await (name === "first" ? run.retry() : run.send("go"));
    await cluster.advance(1_000);
  }
  assert.deepEqual(lines, ["0 a", "0 waiting for go", "0 paused", "1 b", "1 done"]);
});
