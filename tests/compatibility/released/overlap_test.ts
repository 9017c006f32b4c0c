/** `concurrency.overlap` beside a node of 0.6.0, and after a rollback to it. */

import assert from "node:assert/strict";
import { eventually, runtime } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { isLong } from "../../tools/test_length.ts";
import { startNode, type Version } from "./node_process.ts";
import type { start } from "./overlap_host.ts";
import { test } from "./release.ts";

const PROGRAM = new URL("./overlap_host.ts", import.meta.url);

const startHost = (version: Version, path: string, seeds: string[] = []) =>
  startNode<typeof start>(version, PROGRAM, path, seeds, {
    ...(version === "today" && { overlap: "wait" }),
  });

if (isLong || runtime === "deno") {
  test("beside 0.6.0 a start with an overlap asks for an upgrade, and stores nothing", async () => {
    await using folder = await temporaryFolder();
    await using old = await startHost("0.6.0", folder.path);
    await using today = await startHost("today", folder.path, [old.addr]);
    await old.host.awaitHost(await today.host.nodeId());
    await today.host.awaitHost(await old.host.nodeId());
    const refused: string[] = [];
    // With so many, both nodes own some. The old one starts its runs as it has declared them.
    for (let index = 0; index < 32; index++) {
      await today.host.start(`${index}`).catch((error) => {
        assert.match(error.message, /needs version 0\.7\.0/);
        refused.push(`${index}`);
      });
    }
    assert.equal(await today.host.stateOf(refused[0]!), "not-started");

    await old.host.leave();
    await eventually(() => today.host.start(refused[0]!));
    await today.host.start("next");
    await eventually(async () => await today.host.stateOf(refused[0]!) === "waiting");
    assert.equal(await today.host.stateOf("next"), "queued");
  });

  test("0.6.0 refuses the runs of a line and serves its own, and the line goes on afterwards", async () => {
    await using folder = await temporaryFolder();
    {
      await using today = await startHost("today", folder.path);
      for (const id of ["a", "b", "c"]) await today.host.start(id);
      await today.host.finish("a");
      await eventually(async () => await today.host.stateOf("b") === "waiting");
      await today.host.start("d"); // the limiter has then seen that "b" has returned its slot
      await today.host.leave();
    }
    {
      await using back = await startHost("0.6.0", folder.path);
      await assert.rejects(back.host.stateOf("c"), /has version 5/);
      await back.host.start("old");
      await back.host.finish("old");
      assert.deepEqual(await back.host.begun(), ["old"]);
      await back.host.leave();
    }
    await using again = await startHost("today", folder.path);
    await again.host.start("e");
    for (const id of ["b", "c", "d", "e"]) await again.host.finish(id);
    assert.deepEqual(await again.host.begun(), ["c", "d", "e"]);
  });
}
