/** What operators and clients see of a run that another run of its key has kept from beginning. */

import assert from "node:assert/strict";
import { publicStatus } from "../../lib/gateway/calls/run_calls.ts";
import * as pul from "../../mod.ts";
import { inThisProcess } from "../cli/running_command.ts";
import { eventually, test } from "../harness.ts";
import { GatedRuns, limitsOf } from "../workflow/overlap_rig.ts";
import { viewerOf } from "./viewer.ts";

const BLOCKED = /Run "a1" has its key\./;
const REPLACED = /replaced by the later run "a3"/;

test("a run's page names the run that has its key, or that has replaced it", async () => {
  await using t = await GatedRuns.start("latest");
  await t.start("a1");
  await t.start("a2", "a3");
  const page = (id: string) => viewerOf(t.rig.cluster).text(`view=workflows&name=w&key=${id}`);
  assert.match(await page("a3"), BLOCKED);
  assert.match(await page("a2"), REPLACED);
});

test("pulsing workflow names those runs too, but a gateway's clients learn of no other run", async () => {
  await using system = await pul.actorSystem({
    storage: "memory",
    addr: "127.0.0.1:0",
    logger: pul.silentLogger,
  });
  const options = { backend: "memory", system, concurrency: limitsOf("latest") } as const;
  const runs = pul.workflow("w", (run) => run.waitFor("go"), options);
  await runs.at("a1").start();
  await eventually(async () => (await runs.at("a1").status()).state === "waiting");
  for (const id of ["a2", "a3"]) await runs.at(id).start();
  await assert.rejects(runs.at("a2").result());
  for (const [id, expected] of [["a3", BLOCKED], ["a2", REPLACED]] as const) {
    const report = inThisProcess({ PULSING_SEEDS: system.addr! })(`workflow w ${id} --text`);
    await report.code;
    assert.match(report.stdout, expected);
    assert.doesNotMatch(JSON.stringify(publicStatus(await runs.at(id).status())), /a1|a3/);
  }
});
