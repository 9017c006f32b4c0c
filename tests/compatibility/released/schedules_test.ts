/** `overlap: "skip"` after, beside and before a host of 0.5.0, which does not know the option. */

import assert from "node:assert/strict";
import { eventually } from "../../harness.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { isLong } from "../../tools/test_length.ts";
import { type Remote, startNode } from "./node_process.ts";
import { test } from "./release.ts";
import type { ScheduleHost, start } from "./schedule_host.ts";

const PROGRAM = new URL("./schedule_host.ts", import.meta.url);
const EACH_SECOND = { cron: "* * * * * *" };

function untilWarned(host: Remote<ScheduleHost>, words: string): Promise<unknown> {
  return eventually(async () => (await host.warnings()).some((one) => one.includes(words)));
}

if (isLong) {
  test("a schedule skips for a run that 0.5.0 has started, and goes on after a rollback", async () => {
    await using folder = await temporaryFolder();
    await using old = await startNode<typeof start>("0.5.0", PROGRAM, folder.path, []);
    await old.host.declare(["w"], EACH_SECOND);
    await eventually(async () => (await old.host.ids("w")).length > 0);
    await old.host.leave();

    await using today = await startNode<typeof start>("today", PROGRAM, folder.path, []);
    const stoppedAt = new Date().toISOString();
    await today.host.declare(["w"], { cron: "*/2 * * * * *", overlap: "skip" });
    await untilWarned(today.host, "is skipped");
    const ids = await today.host.ids("w");
    assert.ok(ids.every((id) => id < stoppedAt));
    await today.host.finish("w", ids.at(-1)!);
    await eventually(async () => (await today.host.ids("w")).length === ids.length + 1);
    await today.host.leave();

    await using back = await startNode<typeof start>("0.5.0", PROGRAM, folder.path, []);
    await back.host.declare(["w"], EACH_SECOND);
    await eventually(async () => (await back.host.ids("w")).length > ids.length + 2);
  });

  test("a host that would skip warns while 0.5.0 keeps the schedule, and skips after it", async () => {
    // The ids of the nodes decide which one keeps the schedule. Each try starts both anew, since an
    // id of 0.5.0 that hashes low would lose almost every try.
    for (let tries = 0; tries < 32; tries++) {
      await using folder = await temporaryFolder();
      await using old = await startNode<typeof start>("0.5.0", PROGRAM, folder.path, []);
      await old.host.declare(["w"], EACH_SECOND);
      await using today = await startNode<typeof start>("today", PROGRAM, folder.path, [old.addr]);
      await today.host.declare(["w"], { ...EACH_SECOND, overlap: "skip" });
      await eventually(async () => /"overlap"|is skipped/.test(`${await today.host.warnings()}`));
      if (`${await today.host.warnings()}`.includes('Cannot use the option "overlap"')) {
        await old.host.leave();
        return void await untilWarned(today.host, "is skipped");
      }
    }
    assert.fail("0.5.0 has never kept the schedule");
  });
}
