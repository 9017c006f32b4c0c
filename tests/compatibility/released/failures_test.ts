/** A node that listens with `onFailure`, beside a release that knows no such listener. */

import assert from "node:assert/strict";
import * as pul from "../../../mod.ts";
import { eventually, runtime } from "../../harness.ts";
import { refuse } from "../../system/failures/failing_actors.ts";
import { assertThrownIn, FailureList } from "../../system/failures/failure_list.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import type { start } from "./failing_host.ts";
import { startNode } from "./node_process.ts";
import { startSystem } from "./package.ts";
import { releasesSince, test } from "./release.ts";

const PROGRAM = new URL("./failing_host.ts", import.meta.url);

// The release is on Deno, and nothing here depends on the runtime of the other node.
for (const release of runtime === "deno" ? releasesSince("0.6.0") : []) {
  test(`the failed jobs of ${release} are reported, and it reads a reported run`, async () => {
    await using folder = await temporaryFolder();
    await using system = await startSystem();
    const failures = new FailureList([system]);
    {
      const body = (run: pul.WorkflowContext) => run.step("a", refuse);
      await using runs = pul.workflow("w", body, { system, storagePath: folder.path });
      await runs.at("r").start();
      await assert.rejects(runs.at("r").result());
    }
    assertThrownIn(failures.only.error, "refuse");
    failures.all.length = 0;

    await using old = await startNode<typeof start>(release, PROGRAM, system.addr!);
    assert.equal(await old.host.codeOfRun(folder.path), 402);
    const writer = await system.queue.write("q", { numBuckets: 32 });
    // With so many buckets, both nodes own some. Those of the release report nothing.
    let id = 0;
    await eventually(async () => {
      await writer.put({ id: id++ });
      return failures.all.length > 0;
    });
    assert.equal(failures.lines[0], "job q: bounced");
    assertThrownIn(failures.all[0]!.error, "bounce");
  });
}
