/** The warning about long pauses. */

import assert from "node:assert/strict";
import { silentLogger } from "../../../../lib/base/platform/logger.ts";
import { TestCluster } from "../../../../lib/testing/mod.ts";
import { test } from "../../../harness.ts";

for (const [frozenMs, count] of [[1_500, 0], [3_000, 1]] as const) {
  test(`a node that was paused for ${frozenMs} ms logs ${count} warnings`, async () => {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
    await using cluster = await TestCluster.start(2, { logger });
    cluster.freeze(0, frozenMs);
    await cluster.advance(frozenMs + 1_000);
    assert.equal(warnings.filter((text) => text.includes("long computations")).length, count);
  });
}
