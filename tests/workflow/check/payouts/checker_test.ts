/** The checker of payouts lets most runs end, and finds each mix-up when its rule is taken out. */

import assert from "node:assert/strict";
import { findIn } from "../../../entity/check/planting.ts";
import { simulatorTest } from "../../../harness.ts";
import { runScenario } from "../../../robustness/simulation/scenario.ts";
import type { Trial } from "../../../robustness/simulation/trial.ts";
import { repetitions } from "../../../tools/test_length.ts";
import { afterApplied, whenAdded } from "../journal_planting.ts";
import { PAYOUT_CASES } from "./cases.ts";
import { underItemRepairs } from "./payouts.ts";

const SEEDS = repetitions({ short: 30, long: 300 });
const STOPS = "a repaired run stops and names the cause";

simulatorTest(
  "payouts reach all their cases, and under 5 % of the repaired runs stop",
  async () => {
    const reached: string[] = [];
    const run = async (trial: Trial) =>
      assert.deepEqual(await underItemRepairs(trial, (name) => reached.push(name)), []);
    await runScenario({ name: "payouts", promise: "none", run }, { first: 1, seeds: SEEDS });
    // A stop is too rare for a short series. `deno task sim` requires one from 200 seeds on.
    assert.deepEqual(PAYOUT_CASES.filter((name) => name !== STOPS && !reached.includes(name)), []);
    const count = (name: string) => reached.filter((one) => one === name).length;
    const stopped = count(STOPS);
    const repaired = stopped + count("a repaired run ends right");
    assert.ok(stopped < 0.05 * repaired, `${stopped} of ${repaired} runs have stopped`);
  },
);

/** Each changes a class of the runtime until its result is disposed. */
const PLANTED: Readonly<Record<string, readonly [promise: RegExp, () => Disposable]>> = {
  "a retried item that gets the next one's sleep": [/^each sleep lasts/, matchByCount],
  "a retried item that gets the next one's approval": [/^each approval is/, matchByCount],
  "a repair that gives an unanswered charge a new stepId": [
    /^nobody is charged twice/,
    () => whenAdded((record) => ({ ...record, keepsId: undefined })),
  ],
};

for (const [fault, [promise, plant]] of Object.entries(PLANTED)) {
  simulatorTest(`the simulation of payouts finds ${fault}`, async () => {
    using _ = plant();
    await findIn(promise, underItemRepairs);
  });
}

function matchByCount(): Disposable {
  return afterApplied(({ places }) => {
    places.matchesByItem = false;
  });
}
