/** Backups of what a release has stored, and restores beside a release. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { eventually, runtime } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { start } from "./backup_host.ts";
import { startNode } from "./node_process.ts";
import { startSystem } from "./package.ts";
import { test } from "./release.ts";

const PROGRAM = new URL("./backup_host.ts", import.meta.url);
const logger = pul.silentLogger;

// The release is on Deno, and nothing here depends on the runtime of the other node.
if (runtime === "deno") {
  test("the storage of a running 0.4.0 is backed up, and nothing is restored in its cluster", async () => {
    await using folder = await temporaryFolder();
    const [source, copy] = [`sqlite:${folder.path}/source`, `sqlite:${folder.path}/copy`];
    await using old = await startNode<typeof start>("0.4.0", PROGRAM, source);
    await old.host.fill();
    await using visitor = await pul.actorSystem({ seeds: [old.addr], logger });
    await assert.rejects(Array.fromAsync(visitor.backup()), { kind: "unsupported" });
    await using reader = await pul.actorSystem({ storage: source, logger });
    {
      await using member = await startSystem({ storage: copy, seeds: [old.addr] });
      await eventually(() => member.members().length === 2);
      await assert.rejects(member.restore(reader.backup()), { message: /needs version 0\.5\.0/ });
    }
    {
      await using restorer = await pul.actorSystem({ storage: copy, logger });
      assert.deepEqual((await restorer.restore(reader.backup())).leftOut, []);
      await restorer.resume();
    }
    const app = await start(copy);
    await using _system = app.system;
    assert.deepEqual(await app.finish(), {
      notes: [1, "first"],
      steps: ["ship"],
      jobs: { waiting: 1, delayed: 1, dead: 1 },
    });
  });
}
