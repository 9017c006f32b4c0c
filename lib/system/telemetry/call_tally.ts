/** Counts the calls of one actor or one node, and turns the counts into rates. */

import type { CallFigures } from "../node_report.ts";
import type { HandledCall } from "./measurement.ts";

/** Totals, and rates of the last period that was closed. */
export class CallTally implements CallFigures {
  calls = 0;
  errors = 0;
  callsPerSecond = 0;
  errorsPerSecond = 0;
  waitMs = 0;
  handleMs = 0;
  // Sums of the open period.
  #calls = 0;
  #errors = 0;
  #handled = 0;
  #waitMs = 0;
  #handleMs = 0;

  add({ waitMs, handleMs, isStream, error }: HandledCall): void {
    this.calls++;
    this.#calls++;
    this.#waitMs += waitMs;
    if (error !== undefined) {
      this.errors++;
      this.#errors++;
    }
    if (handleMs === undefined || isStream) return;
    this.#handled++;
    this.#handleMs += handleMs;
  }

  /** Ends a period. One without calls leaves the mean times as they are. */
  close(periodMs: number): void {
    this.callsPerSecond = this.#calls * 1_000 / periodMs;
    this.errorsPerSecond = this.#errors * 1_000 / periodMs;
    if (this.#calls > 0) this.waitMs = this.#waitMs / this.#calls;
    if (this.#handled > 0) this.handleMs = this.#handleMs / this.#handled;
    this.#calls =
      this.#errors =
      this.#handled =
      this.#waitMs =
      this.#handleMs =
        0;
  }
}
