/** Prints the history of one seed of a scenario, in one line. */

import process from "node:process";
import { historyOf } from "./repeated.ts";

const [, , seed, name = ""] = process.argv;
// deno-lint-ignore no-console -- the first line is what the test waits for
console.log(JSON.stringify(await historyOf(name, Number(seed))));
