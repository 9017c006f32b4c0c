/** Removed jobs, and a release that knows no removal. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { runtime } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { startNode } from "./node_process.ts";
import { test } from "./release.ts";
import { drain, type start } from "./removing_host.ts";

const PROGRAM = new URL("./removing_host.ts", import.meta.url);
const logger = pul.silentLogger;

// The release is on Deno, and nothing here depends on the runtime of the other node.
if (runtime === "deno") {
  test("0.4.0 runs no job that was removed before a rollback, and removes none", async () => {
    await using folder = await temporaryFolder();
    const storage = `sqlite:${folder.path}`;
    {
      await using system = await pul.actorSystem({ storage, logger });
      const writer = await system.queue.write("q", { numBuckets: 1 });
      for (const jobId of ["removed", "kept"]) await writer.put({}, { jobId });
      assert.equal(await writer.remove("removed"), true);
    }
    {
      await using old = await startNode<typeof start>("0.4.0", PROGRAM, storage);
      assert.deepEqual(await old.host.drain(), ["kept"]);
      await using visitor = await pul.actorSystem({ seeds: [old.addr], logger });
      const writer = await visitor.queue.write("q");
      await writer.put({}, { jobId: "later" });
      await assert.rejects(writer.remove("later"), { kind: "unsupported", message: /upgrade/ });
    }
    await using system = await pul.actorSystem({ storage, logger });
    assert.deepEqual(await drain(system), ["later"]);
    assert.equal((await system.queue.stats("q")).groups["workers"]?.lag, 0);
  });
}
