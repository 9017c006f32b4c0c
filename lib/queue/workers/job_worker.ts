/** Runs a handler for the jobs of a queue: the implementation of `queue.work`. */

import type { JobHandler, QueueWorker } from "../../contracts/jobs.ts";
import type { QueueWaitOptions } from "../../contracts/queues.ts";
import { runInBackground } from "../../service/run_outside_call.ts";
import type { ObservedWork, ServiceHost } from "../../system/services/service_host.ts";
import { WAIT_OPTIONS, within } from "../../system/services/waiting.ts";
import { isWithinWork, runWithinWork } from "../../service/within_work.ts";
import { randomFraction } from "../../world/random.ts";
import type { JobOutcome } from "../job_messages.ts";
import { backoffMs, checkDelay, SHUTDOWN_SHARE, type WorkTerms } from "../job_options.ts";
import { Notifier } from "../notifier.ts";
import { checkOptions } from "../../options.ts";
import type { HeldJob } from "./held_leases.ts";
import type { JobSource } from "./job_source.ts";
import { RunningJob } from "./running_job.ts";
import { failureOf, jobOf, valueOf } from "./job_conversion.ts";

/** What a worker needs. It closes the source. */
export interface JobWorkerOptions<T> {
  readonly host: ServiceHost;
  readonly queue: string;
  readonly source: JobSource;
  readonly handler: JobHandler<T>;
  readonly terms: WorkTerms;
}

/** Keeps up to `concurrency` jobs running. */
export class JobWorker<T> implements QueueWorker {
  readonly queue: string;
  readonly #options: JobWorkerOptions<T>;
  readonly #host: ServiceHost;
  readonly #running = new Set<{ isRunning: boolean }>();
  readonly #jobEnded = new Notifier();
  /** The two steps of its end: it takes no more jobs, and it waits no longer for running ones. */
  readonly #closing = new AbortController();
  readonly #late = new AbortController();
  readonly #ended: Promise<void>;

  constructor(options: JobWorkerOptions<T>) {
    this.queue = options.queue;
    this.#options = options;
    const { limits, draining } = this.#host = options.host;
    const work = options.host.onShutdown(
      "finish",
      () => this.#end({ timeoutMs: limits.shutdownTimeoutMs * SHUTDOWN_SHARE }),
    );
    if (draining.aborted) this.#closing.abort();
    this.#ended = runInBackground(() => this.#work()).finally(() => work[Symbol.dispose]());
  }

  get running(): number {
    return this.#running.size;
  }

  async close(options: QueueWaitOptions = {}): Promise<void> {
    checkOptions("close", options, WAIT_OPTIONS);
    await this.#end(options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }

  /** @returns `undefined` for one of its own jobs, which would wait for itself. */
  #end(options: QueueWaitOptions): Promise<void> | undefined {
    this.#closing.abort();
    within(this.#host.clock, this.#ended, "close", options).catch(() => this.#late.abort());
    return [...this.#running].some(isWithinWork) ? undefined : this.#ended;
  }

  async #work(): Promise<void> {
    const { source, terms: { concurrency } } = this.#options;
    const [closing, late] = [this.#closing.signal, this.#late.signal];
    while (!closing.aborted) {
      // Jobs that never wait would otherwise keep timers and sockets from their turn.
      await new Promise<void>((resolve) => this.#host.clock.defer(resolve));
      if (this.running >= concurrency) await this.#jobEnded.wait(closing);
      else {
        const jobs = await source.take(concurrency - this.running, closing);
        for (const job of jobs) void this.#run(job);
      }
    }
    while (this.running > 0 && !late.aborted) await this.#jobEnded.wait(late);
    await source.close();
  }

  async #run(job: HeldJob): Promise<void> {
    if (this.#closing.signal.aborted) return void job.settle({ kind: "unused" });
    const scope = { isRunning: true };
    this.#running.add(scope);
    const work = this.#observe(job);
    const outcome = await runWithinWork(scope, () => this.#attempt(job, work));
    const settled = job.settle(outcome);
    scope.isRunning = false;
    this.#running.delete(scope);
    this.#jobEnded.notify();
    const isAccepted = await settled;
    if (work === undefined) this.#log(job, outcome, isAccepted);
    else work.run(() => this.#log(job, outcome, isAccepted));
  }

  #observe({ traceparent }: HeldJob): ObservedWork | undefined {
    const { terms: { group }, queue: name } = this.#options;
    const observer = this.#host.observer();
    return observer?.begin({ kind: "process", service: "queue", name, group, traceparent });
  }

  async #attempt(job: HeldJob, work: ObservedWork | undefined): Promise<JobOutcome> {
    const { handler } = this.#options;
    const { running, node: { loop } } = this.#host;
    const listed = new RunningJob(this.#options, job);
    const handle = () => loop.run(listed, () => handler(valueOf(job), jobOf(job)));
    running.add(listed);
    try {
      await (work === undefined ? handle() : work.run(handle));
      work?.end();
      return { kind: "done" };
    } catch (error) {
      work?.end(error);
      const delayMs = this.#delayAfter(error, job);
      if (delayMs === "never") return { kind: "fail", error: failureOf(error) };
      return { kind: "retry", delayMs, error: failureOf(error) };
    } finally {
      running.delete(listed);
      if (!loop.isResting) loop.resumed(listed);
    }
  }

  #delayAfter(thrown: unknown, job: HeldJob): number | "never" {
    const { terms, queue } = this.#options;
    const { random, logger } = this.#host;
    try {
      const chosen = terms.retryAfter?.(thrown, jobOf(job));
      if (chosen !== undefined) return chosen === "never" ? chosen : checkDelay(chosen);
    } catch (error) {
      logger.warn("retryAfter has failed, so the backoff applies", {
        queue,
        jobId: job.jobId,
        error,
      });
    }
    return backoffMs(terms, job.attempt, randomFraction(random));
  }

  #log({ jobId, attempt }: HeldJob, outcome: JobOutcome, isAccepted: boolean): void {
    const { logger } = this.#host;
    const { queue, terms: { group, attempts } } = this.#options;
    const fields = { queue, group, jobId, attempt };
    if (!isAccepted) return logger.warn("a job has lost its lease, and may run again", fields);
    if (!("error" in outcome)) return;
    const error = `${outcome.error.name}: ${outcome.error.message}`;
    if (outcome.kind === "retry" && attempt < attempts) {
      logger.info("a job has failed, and will be retried", { ...fields, error });
    } else {
      logger.warn("a job has failed its last attempt, and is a dead letter", { ...fields, error });
    }
  }
}
