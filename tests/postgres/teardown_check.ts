/** The servers of the checks end, however the checks were started. */

import assert from "node:assert/strict";
import { endsWithin, systemClock } from "../../lib/base/platform/clock.ts";
import {
  ChildProcess,
  ownRuntime,
  runtimeCommand,
} from "../../lib/testing/processes/child_process.ts";
import { group } from "../tools/check_groups.ts";
import { whyNoPgBouncer } from "./server.ts";

const check = group({ name: "teardown", whyNot: whyNoPgBouncer });

check("the servers end in a background job, which ignores SIGINT and SIGQUIT", async () => {
  const { command, args } = await runtimeCommand(ownRuntime);
  const lines: string[] = [];
  await using job = new ChildProcess({
    command: { command: "sh", args: ["-c", 'trap "" INT QUIT; exec "$@"', "sh", command, ...args] },
    script: new URL("./teardown_script.ts", import.meta.url),
    onLine: (line) => lines.push(line),
  });
  assert.ok(await endsWithin(systemClock, job.ended, 60_000), "a server has not ended");
  assert.equal(await job.ended, "with code 0", lines.join("\n"));
});
