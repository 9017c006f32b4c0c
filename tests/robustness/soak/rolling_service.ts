/** What the workers of the rolling restart share with their callers. */

import type { TestNodeOptions } from "../../../lib/testing/mod.ts";
import * as pul from "../../../mod.ts";

/** The queue with the jobs. */
export const JOBS = "jobs";

/** The name of the actor that is told which jobs are done. */
export const DONE = "done-jobs";

/** One job. */
export interface Job {
  readonly id: number;
}

/** The longest stream, and so the time for a shutdown, as in the documentation. */
export const LONGEST_MS = 30_000;

/** Options of every node. */
export const ROLLING_OPTIONS: TestNodeOptions = {
  storage: "memory",
  gossip: "local",
  logger: pul.silentLogger,
  workers: 1,
  limits: { shutdownTimeoutMs: 40_000 },
};

/** Answers at once, and with long streams. */
export class Worker {
  async work(id: number): Promise<number> {
    await new Promise((resolve) => setTimeout(resolve, 5));
    return id;
  }
  async *items(count: number, everyMs: number): AsyncGenerator<number> {
    for (let n = 0; n < count; n++) {
      await new Promise((resolve) => setTimeout(resolve, everyMs));
      yield n;
    }
  }
}

/** Hears which node has done which job. */
export class JobLog {
  readonly #onDone: (id: number, nodeId: string) => void;
  constructor(onDone: (id: number, nodeId: string) => void) {
    this.#onDone = onDone;
  }
  done(id: number, nodeId: string): void {
    this.#onDone(id, nodeId);
  }
}

pul.remote(Worker, { module: import.meta.url, name: "RollingWorker" });
