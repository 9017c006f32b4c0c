/** Measures work in a way that other processes on the machine add nothing to. */

import process from "node:process";

/** The processor time that a function takes, in milliseconds. */
export function cpuMsOf(work: () => void): number {
  const before = process.cpuUsage();
  work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1_000;
}
