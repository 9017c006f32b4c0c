/**
 * Options of `simulate`, and their checks.
 *
 * @module
 */

import { checkNames } from "../../options.ts";
import { checkCount, checkFunction, checkMs } from "../argument_checks.ts";
import type { SimulationSummary } from "./summary.ts";

/** Options of {@link simulate}. */
export interface SimulateOptions {
  /** The number of runs, each with its own seed. With a `budgetMs` it can be `Infinity`. */
  readonly seeds: number;
  /**
   * The first seed; each run adds 1.
   *
   * @default 1
   */
  readonly first?: number;
  /** The name of the scenario, for the report and the command that replays it. */
  readonly name?: string;
  /**
   * The real time for the series, shrinking included, in milliseconds.
   *
   * No seed begins that is unlikely to end in time. The first seed always runs, and a failed one is
   * always repeated for its report.
   *
   * @default no limit; but a series that has failed under `bun test` ends after 4 s, because Bun
   * drops a test, and so its report, after 5 s
   */
  readonly budgetMs?: number;
  /**
   * The real time for shrinking the first failed seed, in milliseconds. 0 turns shrinking off.
   *
   * @default 10_000
   */
  readonly shrinkMs?: number;
  /**
   * Ends the series after so many failed seeds.
   *
   * @default no limit
   */
  readonly maxFailures?: number;
  /**
   * The folder for the timeline of a failure; `false` writes none.
   *
   * @default a new temporary folder
   */
  readonly timeline?: string | false;
  /**
   * Returns the command that runs one seed again, for the report.
   *
   * @default the command of this process, or a call of `simulate` with that seed
   */
  readonly replay?: (seed: number) => string;
  /**
   * Gets what the series has done, also if it has failed. `String(summary)` describes it.
   *
   * @default prints it to stderr if the series has a budget, chaos, steps or `sometimes`
   */
  readonly onEnd?: (summary: SimulationSummary) => void;
}

const OPTION_NAMES: ReadonlySet<string> = new Set<keyof SimulateOptions>([
  "seeds",
  "first",
  "name",
  "budgetMs",
  "shrinkMs",
  "maxFailures",
  "timeline",
  "replay",
  "onEnd",
]);

/** @throws {TypeError | RangeError} An option is unknown or malformed. */
export function checkSimulateOptions(options: SimulateOptions): void {
  checkNames("the simulation", options, OPTION_NAMES);
  const { seeds, first = 1, budgetMs, shrinkMs = 0, maxFailures = 1, timeline = false } = options;
  if (budgetMs !== undefined) checkMs("budgetMs", budgetMs);
  if (budgetMs === undefined || seeds !== Infinity) checkCount("seeds", seeds, 1);
  checkCount("first", first, 0);
  checkMs("shrinkMs", shrinkMs);
  checkCount("maxFailures", maxFailures, 1);
  for (const name of ["replay", "onEnd"] as const) {
    if (options[name] !== undefined) checkFunction(`option "${name}"`, options[name]);
  }
  if (timeline === false || typeof timeline === "string") return;
  throw new TypeError(`Cannot set option "timeline" to ${timeline}: expected a folder or false`);
}
