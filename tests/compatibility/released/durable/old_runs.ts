/**
 * Checks that `list` and `counts` are right for the runs that a release writes.
 *
 * @module
 */

import assert from "node:assert/strict";
import { INDEX_PAGE } from "../../../../lib/services/entity/storage/run_index.ts";
import { runSearch } from "../../../../lib/services/entity/workflow_support.ts";
import { hostOf } from "../../../../lib/actors/system/services/service_host.ts";
import { NO_RUNS } from "../../../../lib/services/workflow/workflow.ts";
import * as pul from "../../../../mod.ts";
import { eventually } from "../../../harness.ts";
import { startNode, type Version } from "../node_process.ts";
import { startSystem } from "../package.ts";
import type { Storage } from "../stateful_host.ts";
import { FindingHost, type start } from "./finding_host.ts";

const PROGRAM = new URL("./finding_host.ts", import.meta.url);

/** The release writes before today's host comes, beside it, and after it has left again. */
export async function findOldRuns(release: Version, storage: Storage): Promise<void> {
  const isIndexed = storage.backend === "sqlite" || storage.backend === "postgres";
  const done = isIndexed ? INDEX_PAGE + 10 : 20;
  const ids = (tenant: string, length: number) =>
    Array.from({ length }, (_, n) => [tenant, `${n}`]);
  await using old = await startNode<typeof start>(release, PROGRAM, storage);
  await using system = await startSystem({ seeds: [old.addr] });
  const runs = pul.workflow("fate");
  const hasIndex = () => runSearch(hostOf(system), "fate", undefined).hasIndex();
  const assertFailed = async (failed: number) => {
    assert.deepEqual(await runs.counts({ system }), { ...NO_RUNS, done, failed });
    assert.equal((await Array.fromAsync(runs.list({ system, state: "failed" }))).length, failed);
  };
  const upgraded = async () => {
    const { runs: hosted } = new FindingHost(system, storage);
    if (isIndexed) await eventually(hasIndex, { timeoutMs: 60_000 });
    return hosted;
  };

  await old.host.end(ids("before", done), "done");
  await assertFailed(0);
  const status = () => runs.at(["before", "0"], { system }).status({ values: true });
  if (release === "0.2.0") {
    assert.equal(await hasIndex(), false);
    await assert.rejects(status(), { kind: "unsupported", message: /"values"/ });
  } else {
    if (isIndexed) await eventually(hasIndex, { timeoutMs: 60_000 });
    assert.equal((await status()).state, "done");
  }

  const first = await upgraded();
  await old.host.end(ids("beside", 10), "failed");
  await assertFailed(10);
  await first[Symbol.asyncDispose]();

  await old.host.end(ids("after", 5), "failed");
  await old.host.delete(["beside", "0"]);
  await using _second = await upgraded();
  await assertFailed(14);
  assert.equal((await runs.counts({ system, prefix: ["beside"] })).failed, 9);
}
