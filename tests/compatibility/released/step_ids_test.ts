/** The `stepId`s of repaired items, between today's code and 0.6.0, which gives them new ones. */

import assert from "node:assert/strict";
import { eventually, runtime } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { isLong } from "../../tools/test_length.ts";
import { startNode, type Version } from "./node_process.ts";
import { test } from "./release.ts";
import type { Charge, start } from "./step_ids_host.ts";

const PROGRAM = new URL("./step_ids_host.ts", import.meta.url);
const from = "charge#=bob";
/** With so many runs, both nodes own some. */
const IDS = Array.from({ length: 32 }, (_, index) => `${index}`);

const startHost = (version: Version, path: string, seeds: string[] = []) =>
  startNode<typeof start>(version, PROGRAM, path, seeds);

/** The `stepId` of each run's last charge. */
function lastIds(charges: readonly Charge[]): Map<string, string> {
  return new Map(charges.map(({ run, stepId }) => [run, stepId]));
}

if (isLong || runtime === "deno") {
  test("items that 0.6.0 has retried or repaired go on under their last stepIds", async () => {
    await using folder = await temporaryFolder();
    const retries = {
      failed: [],
      plain: [{}],
      repaired: [{ from }],
      forced: [{ from, force: true }],
    };
    let stored: Map<string, string>;
    {
      await using old = await startHost("0.6.0", folder.path);
      for (const [id, list] of Object.entries(retries)) {
        await old.host.fail(id);
        for (const options of list) await old.host.retry(id, options);
      }
      stored = lastIds(await old.host.takeCharges());
    }
    assert.match(`${stored.get("repaired")}`, /\.1\/charge#=bob$/);
    {
      await using today = await startHost("today", folder.path);
      await today.host.retry("repaired", {});
      for (const id of stored.keys()) await today.host.retry(id, { from });
      const expected = ["repaired", ...stored.keys()].map((run) => {
        return { run, stepId: stored.get(run), isRepeat: true };
      });
      assert.deepEqual(await today.host.takeCharges(), expected);
      assert.equal(await today.host.hasWarnedOfIds(), false);
      await today.host.leave();
    }
    await using back = await startHost("0.6.0", folder.path);
    await assert.rejects(back.host.stateOf("repaired"), /has version 5/);
  });

  test("under onlyItem a declined child keeps its stepId beside 0.6.0, and today warns", async () => {
    await using folder = await temporaryFolder();
    await using old = await startHost("0.6.0", folder.path);
    await old.host.hostOrders(folder.path);
    await using today = await startHost("today", folder.path, [old.addr]);
    await today.host.hostOrders(folder.path);
    await old.host.awaitHost(await today.host.nodeId(), "order");
    await today.host.awaitHost(await old.host.nodeId(), "order");
    await today.host.repairOrders(folder.path, IDS);
    for (const { host } of [old, today]) {
      const charges = await host.takeCharges();
      const firsts = charges.filter(({ isRepeat }) => !isRepeat);
      assert.ok(firsts.length > 0);
      assert.deepEqual(charges, firsts.flatMap((one) => [one, { ...one, isRepeat: true }]));
    }
    assert.equal(await today.host.hasWarnedOfIds("keeps the stepIds"), true);
  });

  test("beside 0.6.0 a repair gives a new stepId and warns, and onlyItem asks for an upgrade", async () => {
    await using folder = await temporaryFolder();
    await using old = await startHost("0.6.0", folder.path);
    for (const id of IDS) await old.host.fail(id);
    for (const id of IDS) await old.host.retry(id, { from });
    const stored = lastIds(await old.host.takeCharges());
    await using today = await startHost("today", folder.path, [old.addr]);
    await old.host.awaitHost(await today.host.nodeId());
    await today.host.awaitHost(await old.host.nodeId());
    const retryAll = async (options: { from?: string }) => {
      for (const id of IDS) await today.host.retry(id, options);
      const ofNodes = [await old.host.takeCharges(), await today.host.takeCharges()];
      assert.ok(ofNodes.every((charges) => charges.length > 0));
      return lastIds(ofNodes.flat());
    };

    assert.deepEqual(await retryAll({}), stored);
    for (const id of IDS) {
      await assert.rejects(today.host.retry(id, { from, onlyItem: true }), /needs version 0\.7\.0/);
    }
    assert.equal(await today.host.hasWarnedOfIds(), false);
    const repaired = await retryAll({ from });
    for (const id of IDS) assert.equal(repaired.get(id), stored.get(id)?.replace(".1/", ".2/"));
    assert.equal(await today.host.hasWarnedOfIds(), true);

    await old.host.leave();
    await eventually(() => today.host.retry("0", { from, onlyItem: true }).then(() => true));
    assert.deepEqual(await today.host.takeCharges(), [
      { run: "0", stepId: repaired.get("0"), isRepeat: true },
    ]);
    await today.host.leave();
    await using back = await startHost("0.6.0", folder.path);
    for (const id of IDS.slice(1)) assert.equal(await back.host.stateOf(id), "failed");
  });
}
