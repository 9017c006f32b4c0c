/**
 * A call that comes alone runs mostly in the interpreter, so its time grows with the number of
 * functions that it enters. Unlike a time, that number is exact.
 */

import assert from "node:assert/strict";
import { mixedTest } from "../harness.ts";
import { startScript } from "../tools/other_runtime.ts";

/** On both sides together. Each bound is a little above the count, so that a small change fits. */
const MOST_FUNCTIONS = { remote: 189, worker: 345, pool: 362, map: 421 };

mixedTest(
  "a call to a node, a thread or a pool enters no more functions than it needs",
  async () => {
    await using script = await startScript("deno", new URL("./counted_calls.ts", import.meta.url));
    const counts = JSON.parse(script.line);
    for (const [kind, most] of Object.entries(MOST_FUNCTIONS)) {
      const advice = 'list them with "deno run -A tests/link/counted_calls.ts --list"';
      assert.ok(
        counts[kind] <= most,
        `${kind}: ${counts[kind]} functions, above ${most}; ${advice}`,
      );
      assert.ok(counts[kind] > most / 2, `${kind}: only ${counts[kind]} functions were counted`);
    }
  },
  { tier: "slow" },
);
