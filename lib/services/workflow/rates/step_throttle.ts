/**
 * A workflow run's side of a rate limit. A step asks the limit for a permit. If it gets a place in
 * the line instead, it records that in the run's journal, and asks again when the limit calls it.
 *
 * @module
 */

import type { Entry } from "../journal/history.ts";
import type { ReplayableRun } from "../owning_run.ts";
import { RateClients } from "./rate_client.ts";
import { CALL_MS, type CallAnswer, type RatePlace, type StepCall } from "./rate_messages.ts";
import { RatePermit } from "./rate_permit.ts";

/** Gets the permits for the attempts of one pending step. */
export class StepThrottle {
  readonly #run: ReplayableRun;
  readonly #step: string;
  readonly #rateLimit: string;
  #permit: RatePermit | undefined = undefined;
  /** Withdraws the request that is on its way, if there is one. */
  #withdraw: (() => void) | undefined = undefined;

  constructor(run: ReplayableRun, { step, rateLimit }: Omit<StepCall, "place">) {
    this.#run = run;
    this.#step = step;
    this.#rateLimit = rateLimit;
  }

  get hasPermit(): boolean {
    return this.#permit?.isValid === true;
  }

  /** Asks the limit. The step is woken when it has a permit, or has recorded its place. */
  ask(): void {
    this.release();
    const { services, workflow, entity } = this.#run.env;
    const { limited } = this.#entry ?? {};
    const { place, isCalled = false } = limited?.rateLimit === this.#rateLimit ? limited : {};
    const waiter = { run: { workflow, id: entity.key }, step: this.#step };
    this.#withdraw = services.service(RateClients).of(this.#rateLimit).ask({
      ask: { waiter, place, isCalled },
      onAnswer: (answer) => {
        if (answer instanceof RatePermit) this.#permit = answer;
        else this.#recordPlace(answer);
        this.#run.wakeStep(this.#step);
      },
    });
  }

  /** Hands the permit to the attempt that begins. */
  take(): RatePermit | undefined {
    const permit = this.#permit;
    this.#permit = undefined;
    return permit;
  }

  /** Withdraws the request, and gives back a permit that no attempt has taken. */
  release(): void {
    this.#withdraw?.();
    this.take()?.end();
  }

  /**
   * Records that the step waits. A call can be lost with a limit's storage, so the step also has a
   * time to ask again. The pauses double, so a long wait adds few records.
   *
   * A step that was late keeps its slot for the shortest such pause. If it had to queue for a slot
   * again, it could miss every turn.
   */
  #recordPlace({ place, isLate }: RatePlace): void {
    const { journal, env } = this.#run;
    const now = env.services.clock.wallTime();
    const waitedMs = now - (this.#entry?.limited?.since ?? now);
    journal.hasNewFormat = true;
    journal.add({
      kind: "limited",
      step: this.#step,
      rateLimit: this.#rateLimit,
      place,
      dueAt: now + (isLate ? CALL_MS : Math.max(CALL_MS, waitedMs)),
      ...(isLate && { keepsSlot: true }),
    });
  }

  get #entry(): Entry | undefined {
    return this.#run.journal.history.entries.get(this.#step);
  }
}

/**
 * Answers the call for a step of an open run, and ends the step's wait.
 *
 * @param isElsewhere Whether another replica works on the run, whose requests are not known here.
 */
export function takeCall(run: ReplayableRun, call: StepCall, isElsewhere: boolean): CallAnswer {
  const { journal, env: { services, workflow, entity } } = run;
  const { step, rateLimit, place } = call;
  const waiter = { run: { workflow, id: entity.key }, step };
  if (services.service(RateClients).of(rateLimit).isAsking(waiter)) return "later";
  const { limited } = journal.history.entries.get(step) ?? {};
  const hasPlace = limited?.rateLimit === rateLimit && limited.place === place;
  if (!hasPlace) return isElsewhere ? "later" : "gone";
  if (limited.isCalled) return "coming";
  run.wakeStep(step); // before the record removes the time by which its wait is found
  journal.add({ kind: "called", step });
  return "coming";
}
