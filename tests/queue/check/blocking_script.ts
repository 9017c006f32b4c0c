/** A node with a blocking worker. Prints a line when the worker runs. */

import process from "node:process";
import * as pul from "../../../mod.ts";
import { BlockingWorker } from "./blocking_worker.ts";

const { options, leaseMs, placement } = JSON.parse(process.argv[2] ?? "");
const system = await pul.actorSystem({ storage: "memory", ...options });
await (await BlockingWorker.spawn({ system, placement })).start(leaseMs);
// deno-lint-ignore no-console -- the line is what the check waits for
console.log("working");
