/** The user of one agent in `versions_check.ts`. It sends each event once, so a lost one shows. */

import assert from "node:assert/strict";
import { sleep, systemClock } from "../../lib/base/platform/clock.ts";
import type { RunStatus, WorkflowRun } from "../../mod.ts";
import { repetitions } from "../tools/test_length.ts";
import type { Bug, Build, Receipt } from "./versions_node.ts";

/** A paused run is tried again after as long as it has been paused, which may be a whole deploy. */
const TIMEOUT_MS = repetitions({ short: 120_000, long: 900_000 });
const POLL_MS = repetitions({ short: 50, long: 250 });

/** What the error of a pause must name. */
const REASONS: Readonly<Record<Bug, RegExp>> = {
  "throws": /"invoice#2"/,
  "renames the tool": /tool "pay"/,
  "ignores run.version": /"model#1"/,
};

/** What is known about a run when it starts. */
export interface Origin {
  /** The version of all nodes; absent during a rollout, when the run may get either. */
  readonly version?: number;
  readonly bug?: Bug | undefined;
}

export class Customer {
  readonly id: string;
  readonly #run: WorkflowRun;
  readonly #bug: Bug | undefined;
  readonly #invoices: number[] = [];
  readonly #approved = new Set<string>();
  #version: number | undefined;
  #isPaused = false;

  constructor(id: string, run: WorkflowRun, { version, bug }: Origin) {
    this.id = id;
    this.#run = run.$with({ timeoutMs: TIMEOUT_MS });
    this.#version = version;
    this.#bug = bug;
  }

  /** Whether the last `settle` has left the run paused. */
  get isPaused(): boolean {
    return this.#isPaused;
  }

  get eventCount(): number {
    return this.#invoices.length + this.#approved.size;
  }

  async start(): Promise<void> {
    await this.#run.start(this.#bug);
  }

  async sendInvoice(): Promise<void> {
    const invoice = this.#invoices.length + 1;
    this.#invoices.push(invoice);
    await this.#run.send("invoice", invoice);
  }

  /** Approves the payment that the agent asks for, if there is one. */
  async approve(): Promise<void> {
    const request = this.#requestIn(await this.#run.status({ lastSteps: 1 }));
    if (request === undefined) return;
    this.#approved.add(request);
    await this.#run.send(request, true);
  }

  /** Waits for the end of a pause, and sends nothing. */
  async untilContinued(): Promise<void> {
    await this.#until(({ paused }) => paused === undefined);
  }

  /**
   * Approves payments until the agent asks for that of the last invoice. If the build of all nodes
   * does not fit the run, it must pause instead.
   */
  async settle(build: Build): Promise<void> {
    const reason = this.#reasonToPause(build);
    const { paused } = await this.#until(async (status) => {
      if (status.paused) return reason !== undefined;
      if (this.#requestIn(status) === undefined) return false;
      if (this.#approved.size === this.#invoices.length - 1) return true;
      await this.approve();
      return false;
    });
    this.#isPaused = paused !== undefined;
    // `finish` compares this with the version that the run reports.
    if (build.version === 1) this.#version ??= this.#isPaused ? 2 : 1;
    const expected = this.#reasonToPause(build);
    if (expected) assert.match(paused?.error ?? `${this.id} has not paused`, expected);
  }

  /** Ends a settled run and checks its result. Returns the calls that it must have made, in order. */
  async finish(): Promise<string[]> {
    await this.approve();
    await this.#run.send("invoice", "none");
    const { version, answers } = await this.#run.result() as Receipt;
    assert.deepEqual(answers, this.#invoices.map((invoice) => `paid ${invoice}`));
    if (this.#version !== undefined) assert.equal(version, this.#version);
    return this.#invoices.flatMap((invoice) => [
      ...(version >= 2 ? [`check ${invoice}`] : []),
      `model ${invoice}.0`,
      `pay ${invoice}`,
      `model ${invoice}.1`,
    ]);
  }

  #reasonToPause(build: Build): RegExp | undefined {
    if (build.version === 1 && this.#version !== 1) return /version 2/;
    return build.isBroken && this.#bug && REASONS[this.#bug];
  }

  #requestIn({ waitingFor }: RunStatus): string | undefined {
    return waitingFor.find((name) => name.startsWith("approval:") && !this.#approved.has(name));
  }

  /** Unlike `eventually`, this fails as soon as a call fails or the run ends. */
  async #until(holds: (status: RunStatus) => boolean | Promise<boolean>): Promise<RunStatus> {
    const deadline = Date.now() + TIMEOUT_MS;
    while (true) {
      const status = await this.#run.status({ lastSteps: 1 });
      if (status.endedAt !== undefined || Date.now() > deadline) {
        assert.fail(`${this.id} does not go on: ${JSON.stringify(status)}`);
      }
      if (await holds(status)) return status;
      await sleep(systemClock, POLL_MS);
    }
  }
}
