/**
 * The tests of what the releases since 0.2.0 store and share, for one backend.
 *
 * @module
 */

import { isLong } from "../../../tools/test_length.ts";
import { test } from "../release.ts";
import { share, takeTurns } from "../stateful_checks.ts";
import type { Storage } from "../stateful_host.ts";
import { shareQueue } from "../queue_sharing.ts";
import { backUpApp, openApp, restoreApp, shareApp } from "./app_upgrades.ts";
import {
  openChats,
  packOutputs,
  rollChatsBack,
  shareChats,
  sharePackedOutputs,
} from "./chat_upgrades.ts";
import {
  continuePausedRuns,
  continueRetriedRuns,
  replayOldExport,
  retryOldParents,
  rollBackRuns,
  versionOldRuns,
} from "./deploys.ts";
import { forceRuns, handOver, openExport, openStored } from "./durable_checks.ts";
import { refuseNewFeatures } from "./new_features.ts";
import { findOldRuns } from "./old_runs.ts";
import { continuePortions, shareSmallChats } from "./small_chat_upgrades.ts";
import { continueStuckChats } from "./stuck_chats.ts";
import { continueRepairs, repairOldBatches } from "./repairs.ts";
import { refuseTeams } from "./team_refusals.ts";
import { importTeams, openTeams, shareTeams } from "./team_upgrades.ts";

type Check = (storage: Storage, stack: AsyncDisposableStack) => Promise<void>;

/** The releases that store collections and runs. */
const RELEASES = ["0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0"] as const;

type Release = typeof RELEASES[number];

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
  | "replay"
  | "storedChats"
  | "handOverChats"
  | "handBackChats"
  | "rollBackChats"
  | "smallChats"
  | "stuckChats"
  | "storedPortions"
  | "rollBackPortions"
  | "packOutputs"
  | "newFeatures"
  | "repairs"
  | "storedRepairs"
  | "rollBackRepairs"
  | "paused"
  | "retried"
  | "storedApp"
  | "rollBackApp"
  | "backup"
  | "backupBack"
  | "restore"
  | "restoreBack"
  | "handOverApp"
  | "handBackApp";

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
    ...agentChecks("0.3.0"),
    rollBack: [
      "0.3.0 continues runs that today has paused or started with a version",
      rollBackRuns,
    ],
    parents: [
      "a retry continues the children that 0.3.0 has cancelled, unless 0.3.0 still hosts them",
      retryOldParents,
    ],
  },
  "0.4.0": {
    ...commonChecks("0.4.0"),
    ...agentChecks("0.4.0"),
    ...chatChecks("0.4.0"),
    rollBackChats: [
      "0.4.0 goes on with a chat that today has cut and changed, and hands it back",
      (storage) => rollChatsBack("0.4.0", storage),
    ],
    packOutputs: [
      "today packs no output beside 0.4.0, which fails on one that was packed before",
      (storage) => packOutputs("0.4.0", storage),
    ],
    newFeatures: [
      "new features of runs ask for an upgrade beside 0.4.0, which refuses a run that has used one",
      refuseNewFeatures,
    ],
  },
  "0.5.0": {
    ...commonChecks("0.5.0"),
    ...agentChecks("0.5.0"),
    ...chatChecks("0.5.0"),
    ...appChecks("0.5.0"),
    repairs: [
      "the repair of an item asks for an upgrade beside 0.5.0, which refuses a repaired run",
      repairOldBatches,
    ],
    smallChats: [
      "today and 0.5.0 continue each other's chats with long summaries and small models",
      (storage) => shareSmallChats("0.5.0", storage),
    ],
  },
  "0.6.0": {
    ...commonChecks("0.6.0"),
    ...agentChecks("0.6.0"),
    ...chatChecks("0.6.0"),
    ...appChecks("0.6.0"),
    ...repairChecks("0.6.0"),
    stuckChats: [
      "chats that a refused request has ended in 0.6.0 go on, and 0.6.0 still reads them",
      continueStuckChats,
    ],
  },
};

/** All checks. Most need a backend that outlives its nodes. */
export const ALL_CHECKS: CheckChoice = {
  "0.2.0": Object.keys(CHECKS["0.2.0"]) as CheckName[],
  "0.3.0": Object.keys(CHECKS["0.3.0"]) as CheckName[],
  "0.4.0": Object.keys(CHECKS["0.4.0"]) as CheckName[],
  "0.5.0": Object.keys(CHECKS["0.5.0"]) as CheckName[],
  "0.6.0": Object.keys(CHECKS["0.6.0"]) as CheckName[],
};

/** The checks for a backend with a server. The short form leaves most of them to SQLite. */
export const SERVER_CHECKS: CheckChoice = isLong ? ALL_CHECKS : {
  "0.2.0": ["storedJobs", "queues"],
  "0.3.0": [],
  "0.4.0": [],
  "0.5.0": [],
  "0.6.0": ["handOver"],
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
  for (const release of RELEASES) {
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

/** The checks for the releases that have children, limits and `durable`. */
function agentChecks(release: Release): Checks {
  return {
    storedTeams: [
      `parents, queued runs and waiting agents of ${release} continue after a crash`,
      (storage) => openTeams(release, storage),
    ],
    exportedTeams: [
      `parents, queued runs and waiting agents continue from an export of ${release}`,
      (storage) => importTeams(release, storage),
    ],
    handOverTeams: [
      `${release} shares parents, queued runs and waiting agents with today, and hands them over`,
      (storage) => shareTeams(release, "today", storage),
    ],
    handBackTeams: [
      `today shares parents, queued runs and waiting agents with ${release}, and hands them over`,
      (storage) => shareTeams("today", release, storage),
    ],
    versions: [
      `runs and agents of ${release} continue as version 1, and pause only while the code is broken`,
      (storage, stack) => versionOldRuns(release, storage, stack),
    ],
    replay: [
      `checkReplay reads an export of ${release}`,
      (storage, stack) => replayOldExport(release, storage, stack),
    ],
  };
}

/** The checks for the releases that have chats, paused runs and journals of format 2. */
function chatChecks(release: Release): Checks {
  return {
    storedChats: [
      `chats of ${release} open whole after a crash, and go on`,
      (storage) => openChats(release, storage),
    ],
    handOverChats: [
      `${release} shares chats and their approvals with today, and hands them over`,
      (storage) => shareChats(release, "today", storage),
    ],
    handBackChats: [
      `today shares chats and their approvals with ${release}, and hands them over`,
      (storage) => shareChats("today", release, storage),
    ],
    paused: [
      `runs that ${release} has paused keep their reason, and continue when the code fits`,
      (storage, stack) => continuePausedRuns(release, "old", storage, stack),
    ],
    rollBack: [
      `${release} continues runs that today has paused`,
      (storage, stack) => continuePausedRuns(release, "today", storage, stack),
    ],
    retried: [
      `runs that ${release} has retried continue, with their children and timeouts`,
      (storage, stack) => continueRetriedRuns(release, storage, stack),
    ],
  };
}

/** The checks for the releases that have holds, schedules, rate limits, backups and packed output. */
function appChecks(release: Release): Checks {
  const app = "holds, schedules, rate limits, rounds and summaries";
  return {
    storedApp: [
      `${app} of ${release} open whole after a crash`,
      (storage) => openApp(release, "today", storage),
    ],
    rollBackApp: [
      `${release} opens today's ${app} after a crash`,
      (storage) => openApp("today", release, storage),
    ],
    backup: [
      `a backup that ${release} has made of its storage is restored today`,
      (storage) => backUpApp(release, "today", storage),
    ],
    backupBack: [
      `a backup that today has made of its storage is restored by ${release}`,
      (storage) => backUpApp("today", release, storage),
    ],
    restore: [
      `today restores a backup of ${release} into its storage`,
      (storage) => restoreApp(release, "today", storage),
    ],
    restoreBack: [
      `${release} restores a backup of today into its storage`,
      (storage) => restoreApp("today", release, storage),
    ],
    handOverApp: [
      `${release} shares ${app} with today, and restores a backup of that cluster`,
      (storage) => shareApp(release, "today", storage),
    ],
    handBackApp: [
      `today shares ${app} with ${release}, and restores a backup of that cluster`,
      (storage) => shareApp("today", release, storage),
    ],
    packOutputs: [
      `today and ${release} read each other's packed outputs`,
      (storage) => sharePackedOutputs(release, storage),
    ],
  };
}

/** The checks for the releases that have journals of format 4, and summaries in portions. */
function repairChecks(release: Release): Checks {
  return {
    storedRepairs: [
      `batches in which ${release} has repaired an item open whole after a crash, and go on`,
      (storage) => continueRepairs(release, "today", storage),
    ],
    rollBackRepairs: [
      `${release} goes on with batches in which today has repaired a declined item`,
      (storage) => continueRepairs("today", release, storage),
    ],
    storedPortions: [
      `today continues an answer that ${release} has summarized in portions`,
      (storage) => continuePortions(release, "today", storage),
    ],
    rollBackPortions: [
      `${release} continues an answer that today has summarized in portions`,
      (storage) => continuePortions("today", release, storage),
    ],
  };
}
