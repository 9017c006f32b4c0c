/**
 * The tests of what 0.2.0 stores and shares, for one backend.
 *
 * @module
 */

import { isLong } from "../../../tools/test_length.ts";
import { test } from "../release.ts";
import { share, takeTurns } from "../stateful_checks.ts";
import type { Storage } from "../stateful_host.ts";
import { shareQueue } from "../stored_queue_check.ts";
import { forceRuns, handOver, openExport, openStored } from "./durable_checks.ts";
import { findOldRuns } from "./finding_check.ts";
import { refuseTeams } from "./teams_check.ts";

type Check = (storage: Storage, stack: AsyncDisposableStack) => Promise<void>;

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
  | "queues";

/** Each check, with what must hold. */
const CHECKS: Record<CheckName, readonly [string, Check]> = {
  handOver: [
    "0.2.0 shares collections and runs with today, and hands them over",
    (storage) => handOver("0.2.0", "today", storage),
  ],
  handBack: [
    "today shares collections and runs with 0.2.0, and hands them over",
    (storage) => handOver("today", "0.2.0", storage),
  ],
  shareJobs: [
    "0.2.0 shares entities and jobs with today",
    (storage, stack) => share("0.2.0", storage, stack),
  ],
  shutdown: [
    "collections and runs of 0.2.0 open whole after a shutdown",
    (storage) => openStored("0.2.0", storage, "shutdown"),
  ],
  crash: [
    "collections and runs of 0.2.0 open whole after a crash",
    (storage) => openStored("0.2.0", storage, "crash"),
  ],
  exports: ["exports of 0.2.0 open whole", (storage) => openExport("0.2.0", storage)],
  force: [
    "force asks for an upgrade beside 0.2.0, which refuses a run with a forced retry",
    (storage) => forceRuns("0.2.0", storage),
  ],
  finding: ["today lists and counts the runs of 0.2.0, also while it writes", findOldRuns],
  teams: ["children and limits ask for an upgrade beside 0.2.0, and work after it", refuseTeams],
  storedJobs: [
    "entities and jobs of 0.2.0 open whole",
    (storage, stack) => takeTurns("0.2.0", storage, stack),
  ],
  queues: [
    "today and 0.2.0 read, commit and extend each other's queues",
    (storage) => shareQueue("0.2.0", storage),
  ],
};

/** All checks. A backend that does not outlive its nodes can pass only the first three, and "finding". */
export const ALL_CHECKS = Object.keys(CHECKS) as readonly CheckName[];

/** The checks for a backend with a server. The short form leaves out four that resemble others. */
export const SERVER_CHECKS: readonly CheckName[] = isLong
  ? ALL_CHECKS
  : ALL_CHECKS.filter((name) => !["handBack", "shutdown", "force", "teams"].includes(name));

/**
 * Registers a test for each check.
 *
 * @param open Makes an empty storage, which ends with the stack.
 * @param whyNot A reason to skip them.
 */
export function backendTests(
  backend: string,
  checks: readonly CheckName[],
  open: (stack: AsyncDisposableStack) => Promise<Storage>,
  whyNot?: string,
): void {
  for (const key of checks) {
    const [name, check] = CHECKS[key];
    test(`${name} (${backend})`, async () => {
      await using stack = new AsyncDisposableStack();
      await check(await open(stack), stack);
    }, whyNot);
  }
}
