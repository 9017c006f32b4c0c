/** A small application for tests of the simulator. */

import assert from "node:assert/strict";
import type * as pul from "../../../mod.ts";
import {
  type ClusterNode,
  simulate,
  type SimulateOptions,
  type SimulationRun,
} from "../../../lib/testing/mod.ts";

export class Counter {
  value = 0;
  add(amount: number): number {
    return this.value += amount;
  }
  hang(): Promise<void> {
    return new Promise(() => {});
  }
  async *ticks(count: number): AsyncGenerator<number> {
    for (let tick = 1; tick <= count; tick++) yield await pause(100).then(() => tick);
  }
}

/** Starts the counter on node 0. */
export async function onStart({ index, system }: ClusterNode): Promise<void> {
  if (index === 0) await system.spawnClass(Counter, { name: "counter" });
}

/** The counter, as a node reaches it. */
export async function counterFrom({ system }: ClusterNode): Promise<pul.ActorProxy<Counter>> {
  return (await system.resolve("counter", { timeoutMs: 5_000 })).asType(Counter);
}

/** Waits with the runtime's timer. */
export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Options under which the speed of the machine does not matter. */
export const PATIENT: SimulateOptions = {
  seeds: 1,
  timeline: false,
  budgetMs: 170_000,
  shrinkMs: 170_000,
  onEnd() {},
};

/** The report of a scenario that must fail. */
export function reportOf(
  scenario: (run: SimulationRun) => void | Promise<void>,
  options: Partial<SimulateOptions> = {},
): Promise<string> {
  return simulate({ ...PATIENT, ...options }, (_, run) => scenario(run))
    .then(() => assert.fail("the scenario has passed"), (error) => error.message);
}

/** The clues of a report, each in one line. */
export function cluesIn(report: string): string[] {
  const [, clues = ""] = /Worth a look:\n([^]*?)\n\n/.exec(report) ?? [];
  return clues.replaceAll("\n    ", " ").split("\n").map((clue) => clue.slice("  - ".length));
}

/** A report without its line breaks, to look for a sentence in it. */
export function unwrapped(report: string): string {
  return report.replaceAll(/\n */g, " ");
}
