/** Starts programs and calls their runs. It looks only at commits, since a call could wake a run. */

import * as pul from "../../../../mod.ts";
import { nameOf } from "../../../../lib/services/workflow/journal/step_keys.ts";
import { sleep } from "../../../../lib/base/platform/clock.ts";
import type { Trial } from "../../../robustness/simulation/trial.ts";
import { Programs } from "./interpreter.ts";
import type { Program } from "./program.ts";
import type { Referee } from "./referee.ts";
import type { StoredRun } from "./stored_run.ts";

const LOOK_MS = 250;
/** How long runs have to end after the last fault. A paused one may wait as long as it has been. */
const ENDS_WITHIN_MS = 240_000;

type Handle = pul.WorkflowRun<[Program], void>;

/** What a scenario does with a run at each look, besides sending its events. */
export type Policy = (run: StoredRun, handle: Handle) => Promise<void> | undefined;

export class Operator {
  /** Whether the faults are over. Events are then sent without delay. */
  isCalm = false;
  readonly #trial: Trial;
  readonly #referee: Referee;
  readonly #policy: Policy;
  readonly #programs = new Map<string, Program>();
  /** The ids of the runs that have a call under way. */
  readonly #called = new Set<string>();
  /** The waits whose event was acknowledged. No such event is sent again. */
  readonly #sent = new Map<StoredRun, Set<string>>();
  readonly #looking: Promise<void>;
  #isOver = false;

  constructor(trial: Trial, referee: Referee, policy: Policy) {
    this.#trial = trial;
    this.#referee = referee;
    this.#policy = policy;
    this.#looking = this.#keepLooking();
  }

  start(program: Program): void {
    this.#programs.set(`r${this.#programs.size + 1}`, program);
  }

  /** Waits until all runs are finished, and reports those that are not in time. */
  async end(isFinished: (run: StoredRun) => boolean): Promise<void> {
    const { runs, violations } = this.#referee;
    const unstarted = () => [...this.#programs.keys()].filter((id) => !runs.has(id));
    // A message that is still on its way may reopen a child.
    const unfinished = () =>
      [...runs.values()].filter((run) => !isFinished(run) || run.summary.hasUnsent);
    this.isCalm = true;
    for (let ms = 0; ms < ENDS_WITHIN_MS && violations.length === 0; ms += LOOK_MS) {
      if (unstarted().length + unfinished().length + this.#called.size === 0) break;
      await this.#trial.wait(LOOK_MS);
    }
    this.#isOver = true;
    await this.#looking;
    if (violations.length > 0) return;
    for (const id of unstarted()) violations.push(`every run finishes: ${id} has not started`);
    for (const run of unfinished().reverse()) { // children first, since they hold their parents up
      const state = run.isPaused ? "paused" : run.state;
      this.#referee.report(run, `every run finishes: it is ${state}, after "${run.error}"`);
    }
  }

  async #keepLooking(): Promise<void> {
    const { runs } = this.#referee;
    while (!this.#isOver) {
      for (const [id, program] of this.#programs) {
        if (!runs.has(id)) this.#call([id], (handle) => handle.start(program));
      }
      for (const run of runs.values()) {
        this.#call(run.id, (handle) => this.#sendNext(run, handle) ?? this.#policy(run, handle));
      }
      await sleep(this.#trial.clock(0), LOOK_MS);
    }
  }

  /** Faults may fail any call. A later look repeats it if it is still needed. */
  #call(id: readonly string[], call: (handle: Handle) => Promise<unknown> | undefined): void {
    if (this.#called.has(String(id))) return;
    const handle = Programs.at([...id], { system: this.#trial.system(0) });
    const answer = call(handle.$with({ timeoutMs: 10_000 }));
    if (answer === undefined) return;
    this.#called.add(String(id));
    answer.catch((error) => {
      if (!pul.isPulsingError(error)) throw error;
    }).finally(() => this.#called.delete(String(id)));
  }

  #sendNext(run: StoredRun, handle: Handle): Promise<void> | undefined {
    if (!run.isOpen || (!this.isCalm && this.#trial.int(1, 12) > 1)) return undefined;
    const unsent = run.all("wait").filter(({ step }) => !this.#sent.get(run)?.has(step));
    return unsent.length > 0 ? this.#send(run, handle, this.#trial.pick(unsent).step) : undefined;
  }

  async #send(run: StoredRun, handle: Handle, wait: string): Promise<void> {
    const referee = this.#referee;
    const ends = run.all("end").length;
    try {
      await handle.send(nameOf(wait), nameOf(wait), { id: wait });
    } catch (error) {
      const isRefused = pul.isPulsingError(error, "wrong-state");
      if (isRefused && run.isPaused && run.all("end").length === ends) {
        referee.report(run, `no event is lost: the paused run has refused that of ${wait}`);
      }
      throw error;
    }
    this.#sent.set(run, (this.#sent.get(run) ?? new Set<string>()).add(wait));
    const receivers = [run, referee.runs.get(String(run.id))!]; // a child may have started again
    if (receivers.some((one) => one.all("event").some(({ id }) => id === wait))) return;
    referee.report(run, `no event is lost: that of ${wait} is not stored`);
  }
}
