/** The options of `simulate`, which runs a test scenario with many seeds, and their checks. */

import {
  anything,
  callback,
  check,
  checkOption,
  isText,
  type OptionTable,
  readOptions,
} from "../../base/options.ts";
import { countFrom, MS } from "../argument_checks.ts";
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

const OPTIONS = {
  seeds: anything,
  first: countFrom(0),
  name: anything,
  budgetMs: MS,
  shrinkMs: MS,
  maxFailures: countFrom(1),
  timeline: check("a folder or false", (folder) => folder === false || isText(folder)),
  replay: callback,
  onEnd: callback,
} satisfies OptionTable<SimulateOptions>;

/** @throws {TypeError | RangeError} An option is unknown or malformed. */
export function checkSimulateOptions(options: SimulateOptions): void {
  const { seeds, budgetMs } = readOptions("the simulation", options, OPTIONS);
  if (budgetMs !== undefined && seeds === Infinity) return;
  checkOption("the simulation", "seeds", seeds, countFrom(1));
}
