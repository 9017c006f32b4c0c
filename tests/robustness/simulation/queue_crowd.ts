/** Those who use one queue of a simulated cluster, and what the checker says of what they saw. */

import assert from "node:assert/strict";
import { seededRandom } from "../../../lib/base/platform/random.ts";
import type { QueueStorageOptions } from "../../../mod.ts";
import { checkQueue, evidence, type QueuePromise, unreadBy } from "../../queue/check/checker.ts";
import {
  finishJobs,
  putJobs,
  putShortJobs,
  takeJobs,
  workOnJobs,
} from "../../queue/check/job_users.ts";
import type { QueueEntry, QueueEvent } from "../../queue/check/queue_history.ts";
import {
  type CheckedQueue,
  readAlone,
  readInGroup,
  readRest,
  takeLogs,
  type UserParts,
  write,
} from "../../queue/check/queue_users.ts";
import type { Trial } from "./trial.ts";

type Run = (parts: UserParts, signal: AbortSignal) => Promise<void>;

interface User {
  readonly name: string;
  /** The node it is on. */
  readonly index: number;
  hasEnded: boolean;
}

/** Whether the crowd reads and commits records, or runs jobs. */
export type Workload = "queue" | "jobs" | "short jobs";

const USERS: Readonly<Record<Workload, readonly [writer: Run, member: Run, reader: Run]>> = {
  queue: [write, readInGroup, readAlone],
  jobs: [putJobs, workOnJobs, takeJobs],
  "short jobs": [putShortJobs, workOnJobs, takeJobs],
};

const LEASE_MS = 6_000;
const NUM_BUCKETS = 6;
const PAUSE_MS = 1_000;
/** Longer than a bucket that nobody has takes to be opened, and a reader that is lost to be given up. */
const PATIENCE_MS = 120_000;

/** Writers and readers on some nodes; a killed node takes its own with it. */
export class QueueCrowd {
  readonly history: QueueEntry[] = [];
  readonly #trial: Trial;
  readonly #workload: Workload;
  readonly #queue: CheckedQueue;
  readonly #writers: User[] = [];
  readonly #readers: User[] = [];
  readonly #writing = new AbortController();
  readonly #reading = new AbortController();

  constructor(trial: Trial, options: QueueStorageOptions, workload: Workload = "queue") {
    this.#workload = workload;
    this.#trial = trial;
    this.#queue = {
      name: "q",
      options: { numBuckets: NUM_BUCKETS, ...options },
      pauseMs: PAUSE_MS,
      leaseMs: LEASE_MS,
    };
  }

  /** Begins to write and to read on a node, one of each kind. */
  start(index: number): void {
    const [writer, member, reader] = USERS[this.#workload];
    this.#start(index, this.#writers, "writer", writer, this.#writing.signal);
    this.#start(index, this.#readers, "member", member, this.#reading.signal);
    this.#start(index, this.#readers, "reader", reader, this.#reading.signal);
  }

  /** Lets everybody end, once each writer that lives has put something again, and checks it all. */
  async end(promise: QueuePromise): Promise<void> {
    const { cluster, running } = this.#trial;
    const from = this.history.length;
    await this.#until("everybody who lives puts", () => {
      const puts = this.history.slice(from).flatMap((entry) => {
        if (entry.kind === "job" && entry.step === "put") return [entry.who];
        return entry.kind === "put" ? [entry.writer] : [];
      });
      return this.#living(this.#writers).every(({ name }) => puts.includes(name));
    });
    this.#writing.abort();
    await this.#until("the writers end", () => this.#haveEnded(this.#writers));
    await this.#trial.wait(5_000); // those that gave a bucket way hand over what they have
    const auditor = this.#parts(this.#trial.pick(running), "auditor");
    if (this.#workload === "queue") await cluster.run(takeLogs(auditor), { withinMs: PATIENCE_MS });
    this.#reading.abort();
    await this.#until("the readers end", () => this.#haveEnded(this.#readers));
    const all = this.history.flatMap((entry) => entry.kind === "log" ? entry.records : []);
    const isRead = () => [...unreadBy(this.history, all).values()].every(({ length }) => !length);
    const rest = this.#workload === "queue" ? readRest(auditor, isRead) : finishJobs(auditor);
    await cluster.run(rest, { withinMs: PATIENCE_MS });
    const [first, ...others] = checkQueue(this.history, promise);
    if (first === undefined) return;
    const text = `${first.rule}: ${first.what}, and ${others.length} more`;
    assert.fail(`${text}\n${evidence(this.history, first)}\n`);
  }

  #start(index: number, users: User[], kind: string, run: Run, signal: AbortSignal): void {
    const user = { name: `${kind}-${users.length}`, index, hasEnded: false };
    users.push(user);
    void run(this.#parts(index, user.name), signal).finally(() => user.hasEnded = true);
  }

  #parts(index: number, name: string): UserParts {
    const trial = this.#trial;
    return {
      ...{ name, queue: this.#queue, system: trial.system(index), clock: trial.clock(index) },
      random: seededRandom(trial.int(0, 2 ** 31 - 1)),
      note: (event) => this.#note(event),
    };
  }

  #note(event: QueueEvent): void {
    this.history.push({ ...event, atMs: this.#trial.cluster.now() });
  }

  #living(users: readonly User[]): readonly User[] {
    return users.filter(({ index }) => this.#trial.cluster.at(index).state === "running");
  }

  #haveEnded(users: readonly User[]): boolean {
    return this.#living(users).every(({ hasEnded }) => hasEnded);
  }

  async #until(what: string, condition: () => boolean): Promise<void> {
    await this.#trial.cluster.until(condition, { withinMs: PATIENCE_MS, what });
  }
}
