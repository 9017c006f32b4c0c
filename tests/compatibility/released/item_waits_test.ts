/** The sleeps and waits of retried items, between today's code and 0.6.0, which counts them. */

import assert from "node:assert/strict";
import { eventually, runtime } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { isLong } from "../../tools/test_length.ts";
import type { start } from "./item_waits_host.ts";
import { startNode, type Version } from "./node_process.ts";
import { test } from "./release.ts";

const PROGRAM = new URL("./item_waits_host.ts", import.meta.url);
const OWN = ["ann", "bob", "cy"];
/** Bob is paid on Cy's stored approval, as Cy was before the retry. */
const BY_COUNT = ["ann", "cy", "cy"];

const startHost = (version: Version, path: string, seeds: string[] = []) =>
  startNode<typeof start>(version, PROGRAM, path, seeds);

if (isLong || runtime === "deno") {
  test("a batch of 0.6.0 is retried by item, unless 0.6.0 has retried it already", async () => {
    await using folder = await temporaryFolder();
    {
      await using old = await startHost("0.6.0", folder.path);
      for (const id of ["in turn", "parallel", "retried"]) await old.host.fail(id);
      await old.host.retry("retried");
      await eventually(async () => (await old.host.waitingFor("retried")).length > 0);
      await old.host.leave();
    }
    {
      await using today = await startHost("today", folder.path);
      for (const id of ["in turn", "parallel"]) {
        await today.host.retry(id);
        await today.host.approve(id, "bob");
        assert.deepEqual(await today.host.result(id), OWN);
      }
      await today.host.approve("retried", "bob");
      assert.deepEqual(await today.host.result("retried"), BY_COUNT);
      assert.equal(await today.host.hasWarned(), false);
      await today.host.fail("keyed");
      await today.host.fail("not retried");
      await today.host.leave();
    }
    await using back = await startHost("0.6.0", folder.path);
    for (const id of ["in turn", "keyed"]) {
      await assert.rejects(back.host.waitingFor(id), /has version 5/);
    }
    for (const id of ["retried", "not retried"]) {
      assert.deepEqual(await back.host.waitingFor(id), []);
    }
  });

  test("beside 0.6.0 a retry goes by the count and warns, and a wait's key asks for an upgrade", async () => {
    await using folder = await temporaryFolder();
    // With so many, both nodes own some.
    const ids = Array.from({ length: 32 }, (_, index) => `${index}`);
    await using old = await startHost("0.6.0", folder.path);
    for (const id of ids) await old.host.fail(id);
    await using today = await startHost("today", folder.path, [old.addr]);
    await old.host.awaitHost(await today.host.nodeId());
    await today.host.awaitHost(await old.host.nodeId());

    for (const id of ids) {
      await today.host.retry(id);
      await today.host.approve(id, "bob");
      assert.deepEqual(await today.host.result(id), BY_COUNT);
    }
    assert.equal(await today.host.hasWarned(), true);
    const errors = await Promise.all(ids.map((id) => today.host.fail(`keyed ${id}`)));
    assert.ok(errors.some((error) => /"key" of a wait.*needs version 0\.7\.0/.test(error)));
    await today.host.leave();
    for (const id of ids) {
      assert.deepEqual(await old.host.result(id), BY_COUNT);
      assert.deepEqual(await old.host.waitingFor(`keyed ${id}`), []);
    }
  });
}
