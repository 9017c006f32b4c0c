/**
 * Decides when the attempts of one workflow step begin, from the call of `run.step` until the step
 * has ended. An attempt may have to wait for a backoff, for a rate limit, or for its turn after a
 * crash.
 *
 * A `Step` lasts for one _execution_, which is one call of the workflow's function; a run has another
 * after each crash. It reaches its run through `run`. Its `StepThrottle` queues it in the _line_ of its
 * rate limit, and gets the permit for each attempt.
 *
 * A step that was running when its process died is a _suspect_. Suspects run again in ever smaller
 * _groups_, until the one that kills its process dies alone. A _slot_ is the run's permission to
 * work under `concurrency`. The step's _entry_ is what the run's journal has recorded about it.
 *
 * @module
 */

import type { Attempt, StepCode } from "../attempt/attempt.ts";
import { died } from "../errors.ts";
import type { Entry } from "../journal/history.ts";
import { StepThrottle } from "../rates/step_throttle.ts";
import type { ReplayableRun } from "../owning_run.ts";
import { SHORT_PAUSE_MS } from "../step_options.ts";
import { CrashIsolation } from "./crash_isolation.ts";

/**
 * The state of a step after {@link Step.advance}.
 *
 * - `"active"`: the step has an attempt, asks its rate limit, or waits for its turn as a suspect.
 * - `"resting"`: the step has ended, or has to be advanced again at the time in its entry.
 * - `"ready"`: the step would begin, and has to be advanced again once the run lets steps begin.
 */
export type StepPhase = "active" | "resting" | "ready";

/** A pending step of one execution. Its attempts may outlive that execution. */
export class Step {
  /** The step's name and count, such as `"add#3"`. */
  readonly id: string;
  readonly code: StepCode;
  readonly #run: ReplayableRun;
  /** Gets the permits for the step's attempts from its rate limit; `undefined` if it has none. */
  readonly #throttle: StepThrottle | undefined;
  /**
   * Withdraws the step from `CrashIsolation`. It is set only while the step waits for its group there.
   */
  #leaveIsolation: (() => void) | undefined = undefined;

  constructor(run: ReplayableRun, id: string, code: StepCode) {
    this.#run = run;
    this.id = id;
    this.code = code;
    const { rateLimit } = code.options;
    this.#throttle = rateLimit === undefined
      ? undefined
      : new StepThrottle(run, { step: id, rateLimit });
  }

  /**
   * Whether the step has yet to ask its rate limit: it has one, has not ended, has no running
   * attempt, and is not queued at the limit.
   */
  get mustAskRateLimit(): boolean {
    if (this.#throttle === undefined || this.#run.attempts.has(this.id)) return false;
    const { end, limited } = this.#run.journal.history.entries.get(this.id) ?? {};
    return end === undefined && limited === undefined;
  }

  /** Begins the next attempt, unless it is too early or none is left. */
  advance(): StepPhase {
    const { journal } = this.#run;
    const { services, values } = this.#run.env;
    const entry = journal.history.entries.get(this.id);
    const lastState = entry?.history.at(-1)?.state;
    if (entry !== undefined && !this.#hasAttemptsLeft(entry)) {
      const thrown = lastState === "lost" ? undefined : entry.error;
      const error = thrown ?? values.encodeError(died(this.id));
      journal.add({ kind: "failed", step: this.id, error });
      return "resting";
    }
    if (entry?.dueAt !== undefined && entry.dueAt > services.clock.wallTime()) return "resting";
    if (!this.#run.mayBegin) return "ready";
    if (this.#throttle?.hasPermit === false) this.#throttle.ask();
    else if (entry?.deaths && lastState !== "failed") this.#beginAsSuspect(entry);
    else this.#run.attempts.begin(this.id, this.code, undefined, this.#throttle?.take());
    return "active";
  }

  /** Withdraws the step from `CrashIsolation` and from its rate limit, and returns an unused permit. */
  release(): void {
    this.#throttle?.release();
    this.#leaveIsolation?.();
    this.#leaveIsolation = undefined;
  }

  /** Whether the run keeps its slot during the pause that follows the step's last attempt. */
  keepsSlot({ dueAt = Infinity, history, limited }: Entry): boolean {
    if (limited !== undefined) return limited.keepsSlot;
    const pauseMs = dueAt - (history.at(-1)?.endedAt ?? 0);
    return this.code.options.keepsSlot && Math.floor(pauseMs) <= SHORT_PAUSE_MS;
  }

  /** Under `retryForMs`, only the attempts that have died count. */
  #hasAttemptsLeft({ attempts, failures }: Entry): boolean {
    const { options } = this.code;
    const used = options.retryForMs === undefined ? attempts : attempts - failures;
    return used < options.attempts;
  }

  #beginAsSuspect(entry: Entry): void {
    const { journal, attempts } = this.#run;
    const { services } = this.#run.env;
    const step = this.id;
    let attempt: Attempt | undefined;
    const leave: () => void = services.service(CrashIsolation).enter({
      deaths: entry.deaths,
      limit: entry.deaths === 1 ? Infinity : Math.ceil((entry.group ?? Infinity) / 2),
      begin: (group) => {
        if (!this.#run.mayBegin) {
          this.release();
          return this.#run.wakeStep(step); // it is postponed, and becomes a suspect again later
        }
        this.#leaveIsolation = undefined;
        attempt = attempts.begin(step, this.code, group, this.#throttle?.take());
        // The next suspect may kill the process, so this attempt's end has to be stored first.
        attempt.whenClosed(() => leave());
      },
      onJoined: () => {
        if (entry.group !== 1 || entry.token !== attempt?.id.token || !attempts.has(step)) return;
        journal.add({ kind: "joined", step });
        this.#run.writeSoon();
      },
    });
    if (attempt !== undefined) return;
    this.#leaveIsolation = leave;
    if (!entry.isHeldBack) journal.add({ kind: "held", step });
  }
}
