import assert from "node:assert/strict";
import { RateLimitedWarnings } from "../../../lib/base/platform/rate_limited_warnings.ts";
import { ManualClock } from "../../../lib/testing/mod.ts";
import { test } from "../../harness.ts";
import { recordingLogger } from "../../robustness/leak/bare_node.ts";

test("RateLimitedWarnings: logs one warning a minute of each kind, and counts the suppressed ones", async () => {
  const clock = new ManualClock();
  const logger = recordingLogger();
  const warnings = new RateLimitedWarnings(clock, logger);
  const burst = () => {
    for (const kind of ["a", "a", "b", "a"]) warnings.warn(kind, kind, { n: 1 });
  };
  burst();
  await clock.advance(59_999);
  burst();
  assert.deepEqual(logger.lines.filter(([level]) => level === "warn"), [
    ["warn", "a", { n: 1 }],
    ["warn", "b", { n: 1 }],
  ]);
  assert.equal(logger.lines.length, 8, "the others are logged at the level debug");
  logger.lines.length = 0;
  await clock.advance(1);
  burst();
  assert.deepEqual(logger.lines.filter(([level]) => level === "warn"), [
    ["warn", "a", { n: 1, unsaid: 5 }],
    ["warn", "b", { n: 1, unsaid: 1 }],
  ]);
});
