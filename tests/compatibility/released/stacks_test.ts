/** Errors with and without a stored stack, between today's code and 0.3.0. */

import assert from "node:assert/strict";
import { inspectRun } from "../../../lib/survey/run_values.ts";
import { runtime } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import type { start } from "./bulk_host.ts";
import { startNode } from "./node_process.ts";
import { pul, startSystem } from "./package.ts";
import { test } from "./release.ts";

const PROGRAM = new URL("./bulk_host.ts", import.meta.url);

if (runtime === "deno") {
  test("today's code and 0.3.0 read each other's failed runs", async () => {
    await using folder = await temporaryFolder();
    const failed: string[] = [];
    for (const [version, id] of [["today", "a"], ["0.3.0", "b"], ["today", "c"]] as const) {
      await using host = await startNode<typeof start>(version, PROGRAM, folder.path);
      await using system = await startSystem({ seeds: [host.addr] });
      const runOf = (id: string) => pul.workflow("w").at(id, { system });
      await runOf(id).send("fail", "broken");
      failed.push(id);
      for (const one of failed) {
        await assert.rejects(runOf(one).result(), /broken/);
        const { stack = "" } = await inspectRun(runOf(one));
        assert.equal(stack.includes("bulk_host.ts"), version === "today" && one !== "b");
      }
    }
  });
}
