/** A worker whose jobs block their thread. */

import * as pul from "../../../mod.ts";

class BlockingWorkerActor {
  /** With one attempt, a lost lease shows as a dead letter. */
  async start(leaseMs: number): Promise<void> {
    await pul.context().system.queue.work("q", async ({ blockMs }, { signal }) => {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(blockMs));
      await new Promise((resolve) => setTimeout(resolve, 100));
      signal.throwIfAborted();
    }, { leaseMs, attempts: 1 });
  }
}

export const BlockingWorker: pul.RemoteClass<typeof BlockingWorkerActor> = pul.remote(
  BlockingWorkerActor,
  { name: "BlockingWorker", module: import.meta.url },
);
