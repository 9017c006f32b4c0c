/**
 * `simulate`: runs a scenario once for each of many seeds.
 *
 * @module
 */

import { type History, type HistoryEntry, lineOf } from "./history/history.ts";
import { checkNames } from "../option_names.ts";
import { checkCount } from "./argument_checks.ts";
import { DISPOSED, TestCluster } from "./test_cluster.ts";
import type { TestClusterOptions } from "./test_cluster_options.ts";

/** Options of {@link simulate}. */
export interface SimulateOptions {
  /** The number of runs. Each one has its own seed. */
  readonly seeds: number;
  /**
   * The first seed; each run adds 1.
   *
   * @default 1
   */
  readonly first?: number;
  /** The name of the scenario, for the error message. */
  readonly name?: string;
  /**
   * Returns the command that runs one seed again, for the error message.
   *
   * @default a call of `simulate` with that seed
   */
  readonly replay?: (seed: number) => string;
}

/** The run of one seed. */
export interface SimulationRun {
  /** The seed of this run. */
  readonly seed: number;
  /**
   * Starts a cluster with the seed of this run.
   *
   * If the run fails, the error message contains the last events of the history.
   *
   * @param size The number of nodes.
   * @param options The options of {@link TestCluster.start}, without `seed`.
   * @returns The cluster. `simulate` disposes it after the run if you have not done so.
   */
  start(size: number, options?: Omit<TestClusterOptions, "seed">): Promise<TestCluster>;
  /** Makes the error message show this history, and not that of the cluster started last. */
  show(history: History): void;
}

const SHOWN_LINES = 40;
const OPTION_NAMES: ReadonlySet<string> = new Set<keyof SimulateOptions>([
  "seeds",
  "first",
  "name",
  "replay",
]);

/**
 * Runs a scenario once for each seed, one after another, and stops at the first failure.
 *
 * Each seed leads to other delays, losses and choices, so many seeds find errors that one run
 * does not show.
 *
 * @param options The seeds, and how the error message describes the scenario.
 * @param body The scenario. It fails by throwing.
 * @throws {Error} A run has failed. The message contains the seed, the end of the history, and how
 * to run this seed again. The `cause` is the error of the run.
 * @throws {TypeError | RangeError} An option is unknown or malformed.
 *
 * @example Run a scenario with three seeds
 * ```ts
 * import { atMostOnce, simulate } from "@pulsing/core/testing";
 * import assert from "node:assert/strict";
 *
 * await simulate({ seeds: 3, name: "leave" }, async (_seed, run) => {
 *   await using cluster = await run.start(3);
 *   await cluster.stop(1);
 *   const isLeft = () => cluster.at(0).system.members().some(({ status }) => status === "left");
 *   await cluster.until(isLeft, { withinMs: 5_000 });
 *   assert.deepEqual(atMostOnce(cluster.history.entries), []);
 * });
 *
 * const broken = simulate({ seeds: 3, first: 17 }, (seed) => assert.notEqual(seed, 18));
 * await assert.rejects(broken, /simulate\(\{ first: 18, seeds: 1 \}, …\)/);
 * ```
 */
export async function simulate(
  options: SimulateOptions,
  body: (seed: number, run: SimulationRun) => void | Promise<void>,
): Promise<void> {
  checkNames("the simulation", options, OPTION_NAMES);
  const { seeds, first = 1 } = options;
  checkCount("seeds", seeds, 1);
  checkCount("first", first, 0);
  for (let seed = first; seed < first + seeds; seed++) {
    let history: (() => History) | undefined;
    const clusters: TestCluster[] = [];
    const end = async () => {
      for (const cluster of clusters) await cluster[Symbol.asyncDispose]();
    };
    const run: SimulationRun = {
      seed,
      start: async (size, options = {}) => {
        const cluster = await TestCluster.start(size, { ...options, seed });
        clusters.push(cluster);
        history = () => cluster.history;
        return cluster;
      },
      show: (shown) => void (history = () => shown),
    };
    try {
      await body(seed, run);
      await end();
    } catch (error) {
      const failure = failed(options, seed, error, history?.());
      await end().catch(() => {}); // report the first error
      throw failure;
    }
  }
}

function failed(
  { name = "the scenario", replay = replayText }: SimulateOptions,
  seed: number,
  cause: unknown,
  history: History | undefined,
): Error {
  const why = cause instanceof Error ? cause.message : String(cause);
  const text = [
    `Cannot simulate ${name}: seed ${seed} failed: ${why}`,
    ...(history === undefined ? [] : [`the last of what happened:\n${endOf(history)}`]),
    `run it again with ${replay(seed)}`,
  ];
  return new Error(text.join("\n"), { cause });
}

/** The last lines before the cluster was disposed. What follows them cannot explain the failure. */
function endOf({ entries }: History): string {
  const isDisposal = (entry: HistoryEntry) => entry.kind === "note" && entry.text === DISPOSED;
  const end = entries.findIndex(isDisposal);
  const shown = end === -1 ? entries : entries.slice(0, end);
  return shown.slice(-SHOWN_LINES).map((entry) => `${lineOf(entry)}\n`).join("");
}

function replayText(seed: number): string {
  return `simulate({ first: ${seed}, seeds: 1 }, …)`;
}
