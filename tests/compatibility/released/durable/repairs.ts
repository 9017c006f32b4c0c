/**
 * Checks the retries of batches across versions. 0.5.0 cannot repair one item of a batch, and later
 * releases store such a repair in format 4.
 *
 * @module
 */

import assert from "node:assert/strict";
import { eventually } from "../../../harness.ts";
import { startNode, type Version } from "../node_process.ts";
import type { Storage } from "../stateful_host.ts";
import type { start } from "./repairs_host.ts";

const PROGRAM = new URL("./repairs_host.ts", import.meta.url);
const from = "charge#=bob";

/** The repair of one item waits for the upgrade. All other retries work across the releases. */
export async function repairOldBatches(storage: Storage): Promise<void> {
  const startHost = (version: Version, seeds: string[] = []) =>
    startNode<typeof start>(version, PROGRAM, { storage, seeds });
  // With so many, both nodes own some.
  const batches = Array.from({ length: 32 }, (_, index) => `batch/${index}`);
  const parents = Array.from({ length: 12 }, (_, index) => `parent/${index}`);
  await using old = await startHost("0.5.0");
  await old.host.fail([...batches, ...parents, "forced"]);
  await using today = await startHost("today", [old.addr]);
  await old.host.awaitHost(await today.host.nodeId());
  await today.host.awaitHost(await old.host.nodeId());

  const refusals = await Promise.all(
    batches.map((id) => today.host.retry(id, { from }).catch(String)),
  );
  assert.ok(
    refusals.every((text) => /needs version 0\.6\.0|again; check that/.test(`${text}`)),
    `${refusals}`,
  );
  assert.ok(refusals.some((text) => text?.includes("0.6.0")));
  await Promise.all(parents.map((id) => today.host.retry(id, {})));
  await today.host.retry("forced", { from, force: true });
  const charges = [...await old.host.takeCharges(), ...await today.host.takeCharges()];
  assert.deepEqual(charges, ["forced bob", "forced cy"]);

  await old.host.leave();
  await eventually(() => today.host.retry("batch/0", { from }).then(() => true));
  assert.deepEqual(await today.host.takeCharges(), ["batch/0 bob"]);
  await today.host.leave();

  await using back = await startHost("0.5.0");
  await assert.rejects(back.host.stateOf("batch/0"), /has version 4/);
  for (const id of batches.slice(1)) assert.equal(await back.host.stateOf(id), "failed");
  for (const id of [...parents, "forced"]) assert.equal(await back.host.stateOf(id), "done");
}

/** One version repairs items, in one run without success, and crashes. The other finishes. */
export async function continueRepairs(
  writer: Version,
  reader: Version,
  storage: Storage,
): Promise<void> {
  {
    await using first = await startNode<typeof start>(writer, PROGRAM, { storage, seeds: [] });
    await first.host.fail(["repaired", "declined"]);
    await first.host.retry("repaired", { from });
    await first.host.retryInVain("declined", { from });
    assert.deepEqual(await first.host.takeCharges(), ["repaired bob"]);
  }
  await using second = await startNode<typeof start>(reader, PROGRAM, { storage, seeds: [] });
  assert.equal(await second.host.stateOf("repaired"), "done");
  assert.equal(await second.host.stateOf("declined"), "failed");
  await second.host.retry("declined", { from });
  assert.deepEqual(await second.host.takeCharges(), ["declined bob"]);
}
