/**
 * The launcher, which starts worker threads and the thread that keeps the leases of jobs.
 *
 * It lies in `transports/`, which `lib/` may not import, and is loaded for the first thread.
 *
 * @module
 */

import type { WorkerLauncher } from "../../../base/contracts/worker_thread.ts";
import { HigherModule } from "../../../base/platform/late_module.ts";

/** The module `transports/threads/worker_launch.ts`. */
export const launcherCode: HigherModule<{ workerLauncher(): WorkerLauncher }> = new HigherModule(
  "start worker",
);

/** Loads the launcher. */
export async function workerLauncher(): Promise<WorkerLauncher> {
  return (await launcherCode.load()).workerLauncher();
}
