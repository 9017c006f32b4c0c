/**
 * Handles a workflow's calls of `run.continueWith`, which ends the current _round_ of the run, and
 * starts the workflow's function again with new arguments and a fresh journal.
 *
 * The call returns a thenable, and the round ends when that is returned or awaited. So a `finally`
 * around `return run.continueWith()` runs as usual, with its steps. An exception would also reach
 * each `catch`, which would take it for a failure.
 *
 * @module
 */

import { currentEnvelope } from "../../../actors/actor/current_call.ts";
import { Attempt } from "../attempt/attempt.ts";
import type { ReplayableRun } from "../owning_run.ts";
import { WARNINGS } from "../warnings.ts";

/** The calls of `run.continueWith` in one execution. */
export class Continuation {
  readonly #run: ReplayableRun;
  readonly #endRound: (nextArgs: Uint8Array) => void;
  #isIgnored = false;

  /** @param endRound Gets the encoded arguments of the next round. */
  constructor(run: ReplayableRun, endRound: (nextArgs: Uint8Array) => void) {
    this.#run = run;
    this.#endRound = endRound;
  }

  /** Throws if the call is misplaced, or its arguments cannot be stored. */
  readonly continueWith = (...args: unknown[]): never => {
    const { readArgs, env: { values, label, entity } } = this.#run;
    refuseInsideStep();
    if (readArgs !== undefined) {
      throw new TypeError(`Cannot call continueWith in ${label}: a chat's run gives one answer`);
    }
    const nextArgs = values.encode(args, `the arguments of ${label}`);
    if (this.#isIgnored) entity.warn(WARNINGS.continueIgnored);
    this.#isIgnored = true;
    const then = () => {
      this.#isIgnored = false;
      this.#endRound(nextArgs);
    };
    return { then } as never; // it never resolves, so no code gets a value
  };

  /** Throws if the workflow returns after a call whose result it has neither returned nor awaited. */
  checkReturn(): void {
    if (!this.#isIgnored) return;
    throw new TypeError(
      `Cannot continue ${this.#run.env.label}: it has ignored the result of continueWith, write ` +
        '"return run.continueWith(…)" and call retry()',
    );
  }
}

function refuseInsideStep(): void {
  const outer = currentEnvelope()?.payload;
  if (!(outer instanceof Attempt)) return;
  const error = new TypeError(
    `Cannot call continueWith inside step "${outer.id.step}": a replay skips the code of steps, ` +
      "so move it out into the workflow",
  );
  outer.refuse(error);
  throw error;
}
