/** What the process uses of its machine, and how late its event loop runs. */

import process from "node:process";
import { clearTimeout, setTimeout } from "node:timers";

/** The delay of the timer whose lateness is measured, in milliseconds. */
const SAMPLE_MS = 100;

/** Memory and CPU time of the process. */
export interface ProcessUsage {
  /** Name and version. */
  readonly runtime: string;
  readonly residentBytes: number;
  readonly cpuMs: number;
}

/** Reads the usage of all threads together. */
export function processUsage(): ProcessUsage {
  const name = ["deno", "bun"].find((name) => name in process.versions) ?? "node";
  const { user, system } = process.cpuUsage();
  return {
    runtime: `${name} ${process.versions[name]}`,
    residentBytes: process.memoryUsage.rss(),
    cpuMs: (user + system) / 1_000,
  };
}

/** Measures how late a timer fires. It does not keep the process alive. */
export class LoopDelay {
  readonly #onDelay: (delayMs: number) => void;
  #timer: ReturnType<typeof setTimeout> | undefined = undefined;

  constructor(onDelay: (delayMs: number) => void) {
    this.#onDelay = onDelay;
  }

  /** Begins one measurement, unless one is under way. */
  sample(): void {
    this.#timer ??= this.#start();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  #start(): ReturnType<typeof setTimeout> {
    const dueAt = performance.now() + SAMPLE_MS;
    return setTimeout(() => {
      this.#timer = undefined;
      this.#onDelay(Math.max(0, performance.now() - dueAt));
    }, SAMPLE_MS).unref();
  }
}
