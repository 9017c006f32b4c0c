// deno-lint-ignore-file no-console -- an example
// Simulates a bank; see docs/simulation.md.
//
//   deno run -A examples/bank/main.ts naive          with all five mistakes
//   deno run -A examples/bank/main.ts 3              with the third one only
//   deno run -A examples/bank/main.ts mended 1000    without mistakes, for 1000 seeds
import { simulate } from "@pulsing/core/testing";
import process from "node:process";
import { MISTAKES } from "./mistakes.ts";
import { bankScenario } from "./scenario.ts";

const [version = "naive", seeds = "100"] = process.argv.slice(2);
const mistakes = new Set(MISTAKES.filter((_, at) => ["naive", `${at + 1}`].includes(version)));

try {
  if (mistakes.size === 0 && version !== "mended") throw new Error("Say naive, mended, or 1 to 5");
  const options = { name: "bank", seeds: Number(seeds), maxFailures: 1 };
  await simulate(options, (_seed, run) => bankScenario(run, mistakes));
} catch (error) {
  console.log(error instanceof Error ? error.message : error);
  process.exitCode = 1;
}
