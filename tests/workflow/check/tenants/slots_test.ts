/** The small form of `slots_check.ts`. */

import assert from "node:assert/strict";
import { ownRuntime } from "../../../../lib/testing/processes/child_process.ts";
import { test } from "../../../harness.ts";
import { runTwice } from "./processes.ts";

test(
  "beside a backlog on SQLite, tenants and urgent runs get their turns, also after a crash",
  async () => {
    const script = new URL("./slots_node.ts", import.meta.url);
    const figures = await runTwice(script, { runs: 150, backend: "sqlite", runtime: ownRuntime });
    assert.match(figures, /^after a restart: .* an urgent one in turn 1$/m);
  },
  { tier: "slow", timeoutMs: 120_000 },
);
