/** Declares two workflows, and prints the node's errors. With an argument, ticks are unreported. */

// deno-lint-ignore-file no-console -- its output is the result

import process from "node:process";
import * as pul from "../../mod.ts";

const { nextTick } = process;
if (process.argv[2] === "--silent") process.nextTick = queueMicrotask;
for (const name of ["one", "two"]) pul.workflow(name, () => {}, { backend: "memory" });
process.nextTick = nextTick;

const errors: string[] = [];
await pul.init({ logger: { ...pul.silentLogger, error: (message) => errors.push(message) } });
await pul.shutdown();
console.log(JSON.stringify(errors));
