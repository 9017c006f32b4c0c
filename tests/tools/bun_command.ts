/**
 * How Bun is started by what runs tests, examples and benches on both runtimes.
 *
 * @module
 */

import { printedBy, TESTED_VERSIONS } from "../../lib/testing/processes/child_process.ts";

/**
 * The command that Bun's arguments follow: a Bun of another version than the pinned one is left
 * alone, and the right one is run through `npx`.
 */
export async function bunCommand(): Promise<readonly string[]> {
  const { bun: version } = TESTED_VERSIONS;
  return await printedBy("bun", ["--version"]) === version
    ? ["bun"]
    : ["npx", "-y", `bun@${version}`];
}
