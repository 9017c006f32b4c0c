/** A node with one Python actor. Its first line has the pids, or the error of the spawn. */

// deno-lint-ignore-file no-console -- the test reads this

import process from "node:process";
import * as pul from "../../mod.ts";

const [python, what, notes] = process.argv.slice(2);
const Worker = pul.python(new URL("actors.py", import.meta.url), "Worker", { python });
await pul.init({ logger: pul.silentLogger });
try {
  const worker = await Worker.spawn({ args: [notes] });
  if (what === "shout") {
    console.log(await worker.shout!());
    console.error(`blocking: ${await worker.is_output_blocking!()}`);
  } else console.log([await worker.pid!(), ...await worker.children!()].join(" "));
  if (what === "block") await worker.block!(600);
} catch (error) {
  console.log(`${pul.isPulsingError(error) && error.kind}: ${error}`);
}
await pul.shutdown();
