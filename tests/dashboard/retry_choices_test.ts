/** The form in which the dashboard asks for `keep` or `repeat`. */

import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { pageApp } from "../../lib/dashboard/dashboard.ts";
import * as pul from "../../mod.ts";
import { eventually, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { NotedBatch } from "../workflow/noted_batch.ts";
import { declareNotedOrders, PAGE, PagedBatch, REPAIR, SUMMARY } from "../workflow/paged_batch.ts";
import { unescaped } from "./viewer.ts";

const node = () => pul.actorSystem({ storage: "memory", logger: pul.silentLogger });

/** Posts the retry of the run `r`, and returns the outcome, or the command of the form. */
async function retry(system: pul.ActorSystem, command: object) {
  const body = JSON.stringify({ kind: "retryRun", id: "r", ...command });
  const app = pageApp({ system }, { isToken: () => true });
  const { form, ...answer } = await (await app.request("/?steer", { method: "POST", body })).json();
  if (form === undefined) return answer;
  assert.doesNotMatch(form, /checked|mail "/);
  assert.match(form, /undone any work/);
  const choice = JSON.parse(unescaped(/data-order="([^"]*)"/.exec(form)![1]!));
  const offersToKeep = form.split('value="keep"').length - 1;
  assert.equal(offersToKeep, choice.names.length - choice.onlyRepeat.length);
  return choice;
}

test("a refused retry from a step asks for its names, and remembers those that are chosen", async () => {
  await using system = await node();
  const batch = new PagedBatch();
  const run = await batch.finish(system);
  const first = await retry(system, { workflow: "batch", from: REPAIR.from });
  assert.deepEqual(first.names, [PAGE, SUMMARY]);
  const second = await retry(system, { ...first, keep: [PAGE] });
  assert.deepEqual(second.names, [SUMMARY]);
  assert.ok((await retry(system, { ...second, repeat: [SUMMARY] })).done);
  await batch.assertRepaired(run);
});

test("the retry of only one item asks about the steps without a key", async () => {
  await using system = await node();
  const batch = new NotedBatch();
  const run = pul.workflow("batch", async (run) => {
    await batch.body(run);
    await run.step("summary", () => {});
  }, { system }).at("r");
  await run.start();
  await run.result();
  const asked = await retry(system, { workflow: "batch", from: "charge#=ann", onlyItem: true });
  assert.deepEqual(asked.names, ["summary"]);
  await retry(system, { ...asked, keep: asked.names });
  await run.result();
  assert.deepEqual(batch.charged, ["bob", "ann"]);
});

for (const isParent of [false, true]) {
  test(`a plain retry asks for the names of ${isParent ? "a child that has refused" : "its run"}`, async () => {
    await using system = await node();
    const run = declareNotedOrders(system).at("r");
    await run.start(isParent);
    await assert.rejects(run.result());
    await retry(system, { workflow: "order" });
    await assert.rejects(run.result());
    const { endedAt } = await run.status();
    const asked = await retry(system, { workflow: "order" });
    assert.deepEqual(asked.names, ["noted"]);
    assert.equal((await run.status()).endedAt, endedAt);
    assert.ok((await retry(system, { ...asked, repeat: asked.names })).done);
    await run.result();
  });
}

test("a retry from a child without a key asks for the names that this child has refused", async () => {
  await using system = await node();
  const order = declareNotedOrders(system);
  const run = pul.workflow("shop", (run) => run.child("order", order), { system }).at("r");
  await run.start();
  await assert.rejects(run.result());
  await run.retry({ from: "order#1" });
  await assert.rejects(run.result());
  const asked = await retry(system, { workflow: "shop", from: "order#1" });
  assert.deepEqual(asked.names, ["noted"]);
  await retry(system, { ...asked, repeat: asked.names });
  await run.result();
});

test("the names that a child has refused come with those that it was given", async () => {
  await using system = await node();
  const run = declareNotedOrders(system).at("r");
  await run.start(true);
  await assert.rejects(run.result());
  await run.retry({ keep: ["other"] });
  await assert.rejects(run.result());
  assert.deepEqual((await retry(system, { workflow: "order" })).names, ["other", "noted"]);
});

// In the file, Bob's request has failed, and after a retry he waits for his own approval.
test("a run that an older release has retried asks for its names, even if it is forced", async () => {
  await using folder = await temporaryFolder();
  const stored = fileURLToPath(new URL("../workflow/fixtures/version_5", import.meta.url));
  cpSync(stored, folder.path, { recursive: true });
  await using system = await node();
  const run = pul.workflow("payouts", async (run) => {
    for (const key of ["ann", "bob", "cy"]) {
      await run.step("ask", () => {}, { key });
      await run.waitFor("approval");
    }
  }, { system, backend: "sqlite", storagePath: folder.path }).at("r");
  await run.send("approval", "for bob");
  await eventually(async () => (await run.status()).paused !== undefined);
  const asked = await retry(system, { workflow: "payouts", force: true });
  assert.deepEqual(asked.names, ["approval"]);
  assert.deepEqual(asked.onlyRepeat, ["approval"]);
  assert.ok((await retry(system, { ...asked, repeat: asked.names })).done);
  assert.equal((await run.status()).paused, undefined);
});
