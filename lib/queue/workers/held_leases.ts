/**
 * The leases that one holder has at one bucket: renews them, and reports how they end.
 *
 * The holder counts a lease from when it sent its request, and the bucket from when it answered. So
 * a holder that is cut off aborts its job before the bucket gives it to another one.
 *
 * @module
 */

import { PulsingRuntimeError } from "../../errors.ts";
import { runInBackground } from "../../service/run_outside_call.ts";
import type { Timer } from "../../world/clock.ts";
import {
  jobIdOf,
  type JobOutcome,
  LEASE_LOST,
  type LeasedJob,
  type LeaseName,
  messageBytesOf,
} from "../job_messages.ts";
import type { HolderCalls } from "./holder_calls.ts";

/** How often a lease is renewed within its time, so that one renewal may be lost. */
const RENEWALS = 3;

/** How long a thread that was paused waits for the bucket to confirm its leases. */
const GRACE_MS = 1_000;

/** How many outcomes one report has at most. */
const MAX_OUTCOMES = 256;

/** A job with its lease. */
export interface HeldJob extends LeasedJob {
  readonly bucketId: number;
  readonly jobId: string;
  readonly name: LeaseName;
  /** Aborts when the lease is lost. */
  readonly lost: AbortController;
  /** On the holder's monotonic clock. */
  validUntil: number;
  /** Whether the user has got it. If not, giving it back costs no attempt. */
  hasBegun: boolean;
  /** Ends the lease. Resolves with whether the bucket has accepted the outcome. */
  settle(outcome: JobOutcome): Promise<boolean>;
}

type Report = readonly [job: HeldJob, outcome: JobOutcome, answer: (isAccepted: boolean) => void];

/** Sends one report at a time; outcomes that come up meanwhile travel together. */
export class HeldLeases {
  readonly #channel: HolderCalls;
  readonly #onEmpty: () => void;
  readonly #held = new Set<HeldJob>();
  readonly #reports: Report[] = [];
  #serial = 0;
  #isRenewalDue = false;
  #sending: Promise<void> | undefined = undefined;
  #timer: Timer | undefined = undefined;

  /** @param onEmpty Called whenever the last lease has ended. */
  constructor(channel: HolderCalls, onEmpty: () => void) {
    this.#channel = channel;
    this.#onEmpty = onEmpty;
  }

  get size(): number {
    return this.#held.size;
  }

  /** Resolves when all outcomes so far are reported. */
  get reported(): Promise<void> | undefined {
    return this.#sending;
  }

  /** Adds the jobs that the request with this number, sent at this time, has taken. */
  add(leased: readonly LeasedJob[], serial: number, sentAt: number): HeldJob[] {
    const { client: { name: { bucketId } }, holder: { leaseMs } } = this.#channel;
    const jobs = leased.map((one) => {
      const job: HeldJob = {
        ...one,
        bucketId,
        jobId: jobIdOf(bucketId, one),
        name: [one.offset, serial],
        lost: new AbortController(),
        validUntil: sentAt + leaseMs,
        hasBegun: false,
        settle: (outcome) => this.#settle(job, outcome),
      };
      this.#held.add(job);
      return job;
    });
    const isSlow = this.#now() - sentAt > leaseMs / RENEWALS;
    if (isSlow && jobs.length > 0) this.#renew();
    if (isSlow || this.#timer === undefined) this.#setTimer();
    return jobs;
  }

  /** Aborts all jobs, and gives them back. */
  giveUp(outcome: JobOutcome): void {
    for (const job of [...this.#held]) this.#lose(job, outcome);
  }

  #settle(job: HeldJob, outcome: JobOutcome): Promise<boolean> {
    if (!this.#held.delete(job)) return Promise.resolve(false);
    this.#sending ??= runInBackground(() => this.#send());
    if (this.#held.size === 0) {
      this.#setTimer();
      this.#onEmpty();
    }
    return new Promise((answer) => this.#reports.push([job, outcome, answer]));
  }

  #lose(job: HeldJob, outcome: JobOutcome): void {
    if (!this.#held.has(job)) return;
    void this.#settle(job, job.hasBegun ? outcome : { kind: "unused" });
    job.lost.abort(leaseEnded(this.#channel.client.name.queue, job));
  }

  #renew(): void {
    this.#isRenewalDue = true;
    this.#sending ??= runInBackground(() => this.#send());
  }

  async #send(): Promise<void> {
    while (this.#reports.length > 0 || this.#isRenewalDue) {
      await this.#report(this.#nextReports());
    }
    this.#sending = undefined;
  }

  /** Removes as many outcomes as fit into one message. */
  #nextReports(): Report[] {
    let room = this.#channel.holder.host.limits.maxMessageBytes / 4;
    const over = this.#reports.findIndex(([, outcome], index) => {
      room -= messageBytesOf({}, "error" in outcome ? outcome.error : undefined);
      return index === MAX_OUTCOMES || (index > 0 && room < 0);
    });
    return this.#reports.splice(0, over < 0 ? Infinity : over);
  }

  async #report(reports: readonly Report[]): Promise<void> {
    const { client, holder: { id: holder, group, leaseMs } } = this.#channel;
    const outcomes = reports.map(([{ name }, outcome]) => [name, outcome] as const);
    const renewed = this.#isRenewalDue ? [...this.#held] : [];
    const request = {
      group,
      holder,
      serial: this.#serial++,
      outcomes,
      renewals: renewed.map(({ name }) => name),
    };
    this.#isRenewalDue = false;
    let sentAt = 0;
    const reply = await this.#channel.call((actor) => {
      sentAt = this.#now();
      return actor.reportJobs(request);
    });
    for (const [index, job] of renewed.entries()) {
      if (reply?.lost.includes(index) === false) {
        job.validUntil = Math.max(job.validUntil, sentAt + leaseMs);
      } else this.#lose(job, LEASE_LOST);
    }
    for (const [index, [job, , answer]] of reports.entries()) {
      const isAccepted = reply?.refused.includes(index) === false;
      if (!isAccepted) job.lost.abort(leaseEnded(client.name.queue, job));
      answer(isAccepted);
    }
  }

  /** Wakes up for the next renewal, or earlier if a lease runs out. */
  #setTimer(): void {
    const { leaseMs, host: { clock } } = this.#channel.holder;
    this.#timer?.cancel();
    this.#timer = undefined;
    if (this.#held.size === 0) return;
    const now = clock.now();
    let dueAt = now + leaseMs / RENEWALS;
    for (const { validUntil } of this.#held) dueAt = Math.max(now + 1, Math.min(dueAt, validUntil));
    this.#timer = clock.setTimer(() => this.#tick(dueAt), dueAt - now);
  }

  #tick(dueAt: number): void {
    const { holder, client } = this.#channel;
    const [now, intervalMs] = [this.#now(), holder.leaseMs / RENEWALS];
    // A late timer means that this thread was paused. The bucket may have been paused with it.
    const graceMs = now - dueAt > intervalMs / 2 ? Math.min(GRACE_MS, holder.leaseMs) : 0;
    const leftMs = Math.max(graceMs, holder.leaseMs - holder.keptMsAgo(client.name.bucketId));
    for (const job of [...this.#held]) {
      if (job.hasBegun) job.validUntil = Math.max(job.validUntil, now + leftMs);
      if (job.validUntil <= now) this.#lose(job, LEASE_LOST);
    }
    this.#renew();
    this.#setTimer();
  }

  #now(): number {
    return this.#channel.holder.host.clock.now();
  }
}

/** The reason of a job's signal, and the error of an outcome that is refused. */
export function leaseEnded(queue: string, { jobId, attempt }: HeldJob): PulsingRuntimeError {
  return new PulsingRuntimeError(
    `Cannot finish job "${jobId}" of queue "${queue}": the lease of attempt ${attempt} has ended`,
    { kind: "not-owner" },
  );
}
