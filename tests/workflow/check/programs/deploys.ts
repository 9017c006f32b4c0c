/** Sound programs whose hosts are updated, given broken code, rolled back and updated again. */

import type { Draws } from "../../../robustness/simulation/draws.ts";
import type { Trial } from "../../../robustness/simulation/trial.ts";
import { DEPLOY_CASES } from "./cases.ts";
import { Fleet } from "./fleet.ts";
import type { Defect, Release } from "./interpreter.ts";
import { Operator, type Policy } from "./operator.ts";
import { type Call, drawProgram, LAST_VERSION } from "./program.ts";
import { Referee } from "./referee.ts";
import type { StoredRun } from "./stored_run.ts";

const DEFECTS: Readonly<Record<Call["kind"], readonly Defect[]>> = {
  step: ["throw", "rename", "remove", "insert", "kind"],
  child: ["throw", "rename", "remove", "insert", "kind"],
  sleep: ["throw", "rename", "insert"],
  wait: ["throw", "insert"],
};
/** The calls of a program up to this number may have a defect. */
const BREAKABLE_CALLS = 12;
/** More retries than any tree has reasons to fail. It bounds a seed that has found a fault. */
const MAX_RETRIES = 40;

/** Runs one seed, and returns the promises that it has broken. */
export async function underDeploys(trial: Trial): Promise<string[]> {
  const referee = new Referee(trial, DEPLOY_CASES);
  const fleet = new Fleet(trial, referee);
  await fleet.start({ version: 1 });
  const duringDeploys = impatientPolicy(trial);
  const afterDeploys = repairPolicy(referee);
  const operator: Operator = new Operator(
    trial,
    referee,
    (run, handle) => (operator.isCalm ? afterDeploys : duringDeploys)(run, handle),
  );
  const rollOut = async (release: Release, indexes: readonly number[]) => {
    for (let runs = release.defects ? 2 : 1; runs > 0; runs--) {
      operator.start(drawProgram(trial, "sound"));
    }
    await trial.wait(1_000, 3_000);
    referee.hasCodeChanged = true;
    for (const index of indexes) {
      await fleet.replace(index, release);
      await trial.wait(0, 1_000);
    }
  };
  const canaries = trial.some(fleet.indexes, trial.int(1, 3));
  await rollOut({ version: 2 }, fleet.indexes);
  await rollOut({ version: trial.int(2, LAST_VERSION), defects: drawDefects(trial) }, canaries);
  await trial.wait(0, 4_000);
  await rollOut({ version: trial.int(1, 2) }, canaries);
  await rollOut({ version: LAST_VERSION }, fleet.indexes);
  await operator.end((run) => isRoot(run) ? run.state === "done" : !run.isOpen);
  await fleet.stop();
  return referee.violations;
}

/** One in three releases only throws, so that no run of its seed diverges. */
function drawDefects(draws: Draws): Map<string, Defect> {
  const onlyThrows = draws.int(1, 3) === 1;
  const defects = new Map<string, Defect>();
  for (const [kind, possible] of Object.entries(DEFECTS)) {
    for (let number = 1; number <= BREAKABLE_CALLS; number++) {
      if (draws.int(1, 4) > 1) continue;
      defects.set(`${kind}-${number}`, onlyThrows ? "throw" : draws.pick(possible));
    }
  }
  return defects;
}

/** Retries failed and paused runs now and then, whatever code their hosts have. */
function impatientPolicy(draws: Draws): Policy {
  return (run, handle) => {
    const canRetry = isRoot(run) && (run.isPaused || run.state === "failed");
    return canRetry && draws.int(1, 16) === 1 ? handle.retry() : undefined;
  };
}

/**
 * Retries failed runs, and leaves paused ones to continue by themselves. It uses `force` only for a
 * run that has stored what good code does not ask for: the steps of broken code, or a clean-up.
 */
function repairPolicy(referee: Referee): Policy {
  const tries = new Map<StoredRun, number>();
  return (run, handle) => {
    const key = String(run.id);
    const forcible = [...referee.diverged, ...referee.undone];
    const needsRetry = run.isPaused
      ? forcible.includes(key)
      : isRoot(run) && run.state === "failed";
    const count = tries.get(run) ?? 0;
    if (!needsRetry || count >= MAX_RETRIES) return undefined;
    tries.set(run, count + 1);
    const mayForce = run.isPaused || forcible.some((id) => id.split(",")[0] === key);
    const force = mayForce && count % 2 === 1; // a plain retry has its chance first
    referee.reach("a paused run is forced on", force && run.isPaused);
    return handle.retry({ force });
  };
}

function isRoot({ id }: StoredRun): boolean {
  return id.length === 1;
}
