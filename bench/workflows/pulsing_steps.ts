/**
 * A node that only counts in steps, on sqlite. It uses nothing that version 0.3.0 lacks.
 *
 * @module
 */

import process from "node:process";
import * as pul from "../../mod.ts";
import { obey, stepsASecond } from "./commands.ts";

const system = await pul.actorSystem({ addr: "127.0.0.1:0" });

const Counts = pul.workflow("count", async (run, steps: number) => {
  let sum = 0;
  while (sum < steps) sum = await run.step("add", () => sum + 1);
  return sum;
}, { system, storagePath: `${process.argv.at(-1)}` });

await obey({
  steps: stepsASecond(async (id, steps) => {
    await Counts.at(id).start(steps);
    return await Counts.at(id).result();
  }),
});
