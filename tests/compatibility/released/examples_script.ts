/** Runs programs one after the other, and prints a line after each. */

import process from "node:process";
import { pathToFileURL } from "node:url";

for (const file of process.argv.slice(2)) {
  await import(pathToFileURL(file).href).catch(print);
  print("---"); // END in programs.ts
}

function print(line: unknown): void {
  // deno-lint-ignore no-console -- what the test reads
  console.log(line);
}
