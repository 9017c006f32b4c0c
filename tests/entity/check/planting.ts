/** Plants faults, and expects the simulation to find them. */

import assert from "node:assert/strict";
import { underFaults } from "../../robustness/simulation/entity_scenarios.ts";
import { runScenario } from "../../robustness/simulation/scenario.ts";
import type { Trial } from "../../robustness/simulation/trial.ts";
import type { Tamper } from "./simulated_storage.ts";
import type { Subject } from "./subjects.ts";

/** Fails unless one of the first seeds breaks the promise. Each seed calls `subject` once. */
export function find(
  promise: RegExp,
  subject: () => Subject,
  tamper?: Tamper,
  maxSeeds?: number,
): Promise<void> {
  return findIn(promise, (trial) => underFaults(trial, subject(), tamper), maxSeeds);
}

/** As `find`, for any function that runs one seed and returns the promises that it has broken. */
export async function findIn(
  promise: RegExp,
  play: (trial: Trial) => Promise<string[]>,
  maxSeeds = 50,
): Promise<void> {
  let isFound = false;
  const run = async (trial: Trial) => {
    isFound = (await play(trial)).some((broken) => promise.test(broken));
  };
  for (let first = 1; first <= maxSeeds && !isFound; first++) {
    await runScenario({ name: "planted fault", promise: "none", run }, { first, seeds: 1 });
  }
  assert.ok(isFound, `none of ${maxSeeds} seeds has broken ${promise}`);
}

/** Replaces a method until the result is disposed. */
export function replaced<T, K extends keyof T>(prototype: T, name: K, method: T[K]): Disposable {
  const original = prototype[name];
  prototype[name] = method;
  return { [Symbol.dispose]: () => void (prototype[name] = original) };
}
