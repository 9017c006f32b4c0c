/**
 * Checks that a release and today's code open each other's queues.
 *
 * @module
 */

import type { QueueStorageOptions } from "../../../mod.ts";
import { type Release, startWithRelease } from "./release.ts";
import { takeTurn } from "./stored_queue.ts";

const SCRIPT = new URL("./queue_script.ts", import.meta.url);

/** Both use a queue in turn. */
export async function shareQueue(release: Release, storage: QueueStorageOptions): Promise<void> {
  for (const turn of [0, 2]) {
    const args = [JSON.stringify(storage), `${turn}`, release];
    const done = await startWithRelease(SCRIPT, args, release);
    await done[Symbol.asyncDispose]();
    await takeTurn(storage, turn + 1, release);
  }
}
