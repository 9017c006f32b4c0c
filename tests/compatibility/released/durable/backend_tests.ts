/**
 * The tests of what 0.2.0 and 0.3.0 store and share, for one backend.
 *
 * @module
 */

import { isLong } from "../../../tools/test_length.ts";
import { test } from "../release.ts";
import { share, takeTurns } from "../stateful_checks.ts";
import type { Storage } from "../stateful_host.ts";
import { shareQueue } from "../queue_sharing.ts";
import { replayOldExport, retryOldParents, rollBackRuns, versionOldRuns } from "./deploys.ts";
import { forceRuns, handOver, openExport, openStored } from "./durable_checks.ts";
import { findOldRuns } from "./old_runs.ts";
import { refuseTeams } from "./team_refusals.ts";
import { importTeams, openTeams, shareTeams } from "./team_upgrades.ts";

type Check = (storage: Storage, stack: AsyncDisposableStack) => Promise<void>;

/** The releases that store collections and runs. */
type Release = "0.2.0" | "0.3.0";

/** The name of a check. */
export type CheckName =
  | "handOver"
  | "handBack"
  | "shareJobs"
  | "shutdown"
  | "crash"
  | "exports"
  | "finding"
  | "force"
  | "teams"
  | "storedJobs"
  | "queues"
  | "storedTeams"
  | "exportedTeams"
  | "handOverTeams"
  | "handBackTeams"
  | "versions"
  | "rollBack"
  | "parents"
  | "replay";

/** The checks to run with each release. */
export type CheckChoice = Readonly<Record<Release, readonly CheckName[]>>;

/** Some checks, each with what must hold. */
type Checks = Partial<Record<CheckName, readonly [string, Check]>>;

const CHECKS: Readonly<Record<Release, Checks>> = {
  "0.2.0": {
    ...commonChecks("0.2.0"),
    force: [
      "force asks for an upgrade beside 0.2.0, which refuses a run with a forced retry",
      (storage) => forceRuns("0.2.0", storage),
    ],
    teams: ["children and limits ask for an upgrade beside 0.2.0, and work after it", refuseTeams],
  },
  "0.3.0": {
    ...commonChecks("0.3.0"),
    storedTeams: [
      "parents, queued runs and waiting agents of 0.3.0 continue after a crash",
      (storage) => openTeams("0.3.0", storage),
    ],
    exportedTeams: [
      "parents, queued runs and waiting agents continue from an export of 0.3.0",
      (storage) => importTeams("0.3.0", storage),
    ],
    handOverTeams: [
      "0.3.0 shares parents, queued runs and waiting agents with today, and hands them over",
      (storage) => shareTeams("0.3.0", "today", storage),
    ],
    handBackTeams: [
      "today shares parents, queued runs and waiting agents with 0.3.0, and hands them over",
      (storage) => shareTeams("today", "0.3.0", storage),
    ],
    versions: [
      "runs and agents of 0.3.0 continue as version 1, and pause only while the code is broken",
      versionOldRuns,
    ],
    rollBack: [
      "0.3.0 continues runs that today has paused or started with a version",
      rollBackRuns,
    ],
    parents: [
      "a retry continues the children that 0.3.0 has cancelled, unless 0.3.0 still hosts them",
      retryOldParents,
    ],
    replay: ["checkReplay reads an export of 0.3.0", replayOldExport],
  },
};

/** All checks. Most need a backend that outlives its nodes. */
export const ALL_CHECKS: CheckChoice = {
  "0.2.0": Object.keys(CHECKS["0.2.0"]) as CheckName[],
  "0.3.0": Object.keys(CHECKS["0.3.0"]) as CheckName[],
};

/** The checks for a backend with a server. The short form leaves out those that resemble others. */
export const SERVER_CHECKS: CheckChoice = isLong ? ALL_CHECKS : {
  "0.2.0": ["handOver", "shareJobs", "crash", "exports", "finding", "storedJobs", "queues"],
  "0.3.0": ["finding", "storedTeams", "handOverTeams"],
};

/**
 * Registers a test for each check.
 *
 * @param open Makes an empty storage, which ends with the stack.
 * @param whyNot A reason to skip them.
 */
export function backendTests(
  backend: string,
  choice: CheckChoice,
  open: (stack: AsyncDisposableStack) => Promise<Storage>,
  whyNot?: string,
): void {
  for (const release of ["0.2.0", "0.3.0"] as const) {
    for (const key of choice[release]) {
      const [name, check] = CHECKS[release][key]!;
      test(`${name} (${backend})`, async () => {
        await using stack = new AsyncDisposableStack();
        await check(await open(stack), stack);
      }, whyNot);
    }
  }
}

function commonChecks(release: Release): Checks {
  return {
    handOver: [
      `${release} shares collections and runs with today, and hands them over`,
      (storage) => handOver(release, "today", storage),
    ],
    handBack: [
      `today shares collections and runs with ${release}, and hands them over`,
      (storage) => handOver("today", release, storage),
    ],
    shareJobs: [
      `${release} shares entities and jobs with today`,
      (storage, stack) => share(release, storage, stack),
    ],
    shutdown: [
      `collections and runs of ${release} open whole after a shutdown`,
      (storage) => openStored(release, storage, "shutdown"),
    ],
    crash: [
      `collections and runs of ${release} open whole after a crash`,
      (storage) => openStored(release, storage, "crash"),
    ],
    exports: [`exports of ${release} open whole`, (storage) => openExport(release, storage)],
    finding: [
      `today lists and counts the runs of ${release}, also while it writes`,
      (storage) => findOldRuns(release, storage),
    ],
    storedJobs: [
      `entities and jobs of ${release} open whole`,
      (storage, stack) => takeTurns(release, storage, stack),
    ],
    queues: [
      `today and ${release} read, commit and extend each other's queues`,
      (storage) => shareQueue(release, storage),
    ],
  };
}
