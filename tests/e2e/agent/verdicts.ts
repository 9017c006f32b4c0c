/** Runs and counts the checks of an example that has packages of its own. */

// deno-lint-ignore-file no-console -- part of command-line tools

import { execFile } from "node:child_process";
import { promisify } from "node:util";

const counts = { passed: 0, failed: 0 };

/** Prints the verdict, and returns whether the check has passed. */
export async function check(name: string, body: () => Promise<unknown>): Promise<boolean> {
  const began = performance.now();
  const failure = await body().then(() => undefined, String);
  const seconds = ((performance.now() - began) / 1_000).toFixed(1);
  console.log(failure === undefined ? `OK    ${name} (${seconds} s)` : `FAIL  ${name}: ${failure}`);
  counts[failure === undefined ? "passed" : "failed"]++;
  return failure === undefined;
}

/** Prints the counts, and returns the exit code. */
export function closeChecks(): number {
  console.log(`${counts.passed} passed, ${counts.failed} failed`);
  return counts.failed === 0 ? 0 : 1;
}

/** Returns a function that runs Deno in the folder of an example. */
export function denoIn(cwd: URL): (...args: string[]) => Promise<unknown> {
  return (...args) => promisify(execFile)(Deno.execPath(), args, { cwd, timeout: 300_000 });
}
