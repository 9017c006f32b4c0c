/** The short form of the scenario of a schedule's year: the nights around each change of the clocks. */

import { test } from "../../harness.ts";
import { runScenario } from "./scenario.ts";
import { throughNights } from "./schedule_scenarios.ts";
import type { Trial } from "./trial.ts";

for (const [season, first] of [["spring", 83], ["autumn", 300]] as const) {
  const name =
    `a schedule under deploys and short outages starts each planned run once in ${season}`;
  const run = (trial: Trial) => throughNights(trial, { first, count: 5, hour: 2, faultEvery: 1 });
  test(name, async () => {
    await runScenario({ name, promise: name, run }, { first: 1, seeds: 1 });
  });
}
