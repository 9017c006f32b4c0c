/** The rules of `turn_rules.ts` notice when the limit is not told what it needs to keep them. */

import assert from "node:assert/strict";
import { test } from "../../harness.ts";
import { runScenario } from "./scenario.ts";
import type { Trial } from "./trial.ts";
import { type Job, judge } from "./turn_rules.ts";
import { shareLimit } from "./turn_scenarios.ts";

const HIDDEN: Record<string, [Partial<Job>, RegExp]> = {
  "all runs have one key": [{ tenant: "all" }, /was passed \d+ times by bulk/],
  "no run has its priority": [{ priority: 0 }, /by a lower priority/],
  "no step has its tokens": [{ tokens: 0 }, /tokens were used/],
};

for (const [flaw, [fields, violation]] of Object.entries(HIDDEN)) {
  test(`the rules for tenants at a rate limit are broken if ${flaw}`, async () => {
    let isFound = false;
    const run = async (trial: Trial) => {
      if (isFound) return;
      const history = await shareLimit(trial, (job) => ({ ...job, ...fields }));
      isFound = judge(history).some((text) => violation.test(text));
    };
    await runScenario({ name: "flawed", promise: "nothing", run }, { first: 1, seeds: 30 });
    assert.ok(isFound);
  }, { tier: "slow" });
}
