/** The example with Deno's standard library. It needs JSR, so it runs only on request. */

import { execFile } from "node:child_process";
import process from "node:process";
import { promisify } from "node:util";
import { runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { runtime, skip, sourceTest, test } from "../../harness.ts";
import { ROOT } from "../../tools/source_file.ts";

async function deno(...args: string[]): Promise<void> {
  const { command } = await runtimeCommand("deno");
  await promisify(execFile)(command, args, { cwd: `${ROOT}examples/std` }).catch((error) => {
    throw new Error(`${error.message}\n${error.stdout}`); // `deno test` reports failures there
  });
}

// The repository's own checks of style leave the folder out.
sourceTest("std: the example's format and lint rules hold", async () => {
  await deno("fmt", "--check");
  await deno("lint");
});

if (runtime === "deno") {
  const name = "std: the example type-checks and passes with the packages from JSR";
  const options = { tier: "slow", timeoutMs: 600_000 } as const;
  // `.ci/run --full` accepts the reason of the skip by its wording.
  if (process.env.PULSING_TEST_JSR) test(name, () => deno("test", "-A"), options);
  else skip(name, "it downloads from JSR, and PULSING_TEST_JSR is not set", options);
}
