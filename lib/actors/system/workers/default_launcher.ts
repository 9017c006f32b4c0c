/**
 * The launcher of worker threads, as `mod.ts` provides it: `lib/` may not import the transports.
 *
 * Its code is loaded when the first worker is needed.
 *
 * @module
 */

import { PulsingRuntimeError } from "../../../base/errors.ts";
import type { WorkerLauncher } from "../../../base/contracts/worker_thread.ts";

let load: (() => Promise<WorkerLauncher>) | undefined;

/** Sets how the launcher is loaded; called once by `mod.ts`. */
export function setWorkerLauncher(loadLauncher: () => Promise<WorkerLauncher>): void {
  load = loadLauncher;
}

/**
 * Loads the launcher.
 *
 * @throws {PulsingRuntimeError} kind `"unsupported"`: there is none.
 */
export async function workerLauncher(): Promise<WorkerLauncher> {
  if (load !== undefined) return await load();
  throw new PulsingRuntimeError(
    "Cannot start worker: no thread launcher is set, import the package's main module",
    {
      kind: "unsupported",
    },
  );
}
