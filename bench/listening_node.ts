/** Starts a node with a port, prints the CPU time of its process in milliseconds, and exits. */

// deno-lint-ignore-file no-console -- `deno task bench start --against` reads this

import process from "node:process";
import * as pul from "../mod.ts";

await pul.init({ addr: "127.0.0.1:0", logger: pul.silentLogger });
const { user, system } = process.cpuUsage();
console.log(String((user + system) / 1e3));
process.exit();
