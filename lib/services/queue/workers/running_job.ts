/**
 * Describes a queue's job whose handler is running, for the node's reports of running work. The
 * description also lets an operator cancel the attempt.
 *
 * @module
 */

import type { RunningWork, ServiceHost } from "../../../actors/system/services/service_host.ts";
import type { HeldJob } from "./held_leases.ts";

/** The worker of a job. */
interface Worker {
  readonly host: ServiceHost;
  readonly queue: string;
  readonly terms: { readonly group: string };
}

/** Reports show its queue in the place of an actor, and its group in that of a method. */
export class RunningJob {
  readonly #worker: Worker;
  readonly #job: HeldJob;
  readonly #beganAt: number;
  #cancelledWith: Error | undefined = undefined;

  constructor(worker: Worker, job: HeldJob) {
    this.#worker = worker;
    this.#job = job;
    this.#beganAt = worker.host.clock.now();
  }

  get cell(): { readonly label: string } {
    return { label: `queue ${this.#worker.queue}` };
  }

  get method(): string {
    return this.#worker.terms.group;
  }

  /** A handler may return as soon as its signal aborts, with its work half done. */
  throwIfCancelled(): void {
    if (this.#cancelledWith !== undefined) throw this.#cancelledWith;
  }

  describe(): RunningWork {
    const { jobId, leased: { attempt }, lost } = this.#job;
    return {
      kind: "job",
      actor: this.cell.label,
      method: this.method,
      beganAt: this.#beganAt,
      detail: `job ${jobId}, attempt ${attempt}`,
      isCancelled: lost.signal.aborted,
      cancel: (error) => {
        this.#cancelledWith ??= error;
        lost.abort(this.#cancelledWith);
      },
    };
  }
}
