/**
 * A program outside of Ray that calls the nodes inside the Ray actors.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- an example shows its output

import * as pul from "@pulsing/core";

await pul.initInsideRay({ logger: pul.silentLogger });
for (const name of ["greeters/deno", "greeters/bun"]) {
  const greeter = await pul.resolve(name, { timeoutMs: 10_000 });
  console.log(await greeter.greet!("Ray"));
}
await pul.shutdown();
