/** Errors with and without a stored stack, between today's code and the releases. */

import assert from "node:assert/strict";
import { inspectRun } from "../../../lib/operations/queries/run_values.ts";
import { runtime } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import type { start } from "./bulk_host.ts";
import { startNode } from "./node_process.ts";
import { pul, startSystem } from "./package.ts";
import { releasesSince, test } from "./release.ts";

const PROGRAM = new URL("./bulk_host.ts", import.meta.url);

for (const release of runtime === "deno" ? releasesSince("0.3.0") : []) {
  test(`today's code and ${release} read each other's failed runs`, async () => {
    await using folder = await temporaryFolder();
    const failed: string[] = [];
    for (const [version, id] of [["today", "a"], [release, "b"], ["today", "c"]] as const) {
      await using host = await startNode<typeof start>(version, PROGRAM, folder.path);
      await using system = await startSystem({ seeds: [host.addr] });
      const runOf = (id: string) => pul.workflow("w").at(id, { system });
      await runOf(id).send("fail", "broken");
      failed.push(id);
      for (const one of failed) {
        await assert.rejects(runOf(one).result(), /broken/);
        const { stack = "" } = await inspectRun(runOf(one));
        const hasStack = release !== "0.3.0" || (version === "today" && one !== "b");
        assert.equal(stack.includes("bulk_host.ts"), hasStack);
      }
    }
  });
}
