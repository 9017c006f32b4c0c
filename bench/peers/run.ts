/**
 * Compares Pulsing with other libraries and with a bare control, on Deno and on Bun.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { loadavg } from "node:os";
import { readCommandLine, runTool, UsageError } from "../../tests/tools/command_line.ts";
import { requestedRounds } from "../harness.ts";
import { outputOn, requestedRuntimes } from "../runtimes.ts";
import { install } from "./packages.ts";
import type { Rates } from "./rounds.ts";
import { ROWS } from "./rows.ts";

const NAMES = ROWS.map(({ name }) => name);
const HELP = `deno task bench peers [--runtime deno|bun] [--rounds N] [--long] [--help] [row ...]

  --runtime  only this runtime; both when absent
  --rounds   rounds of each row; 5 when absent
  --long     each turn measures for 0.5 s instead of 0.15 s; the warm-up grows by as much,
             which a row needs when it runs alone
  row        ${NAMES.join(", ")}; all when absent

Each line has the median rate, the median ratio to the control of the same round, and the lowest and
highest ratio. Pulsing's line ends with the ratio that it aims at, and "ok" or "MISS".`;
const OPTIONS = {
  runtime: { type: "string" },
  rounds: { type: "string" },
  long: { type: "boolean" },
  help: { type: "boolean", short: "h" },
} as const;

await runTool(async (args) => {
  const { values, positionals } = readCommandLine(args, OPTIONS);
  if (values.help) {
    console.log(HELP);
    return 0;
  }
  const rows = requestedRows(positionals);
  const plan = [`${requestedRounds(values.rounds)}`, values.long ? "500" : "150", ...rows];
  for (const runtime of requestedRuntimes(values.runtime)) {
    install();
    const rates: Rates = JSON.parse(await outputOn(runtime, "peers/rounds.ts", plan));
    for (const { name, target } of ROWS) {
      if (rates[name] !== undefined) print(`${runtime}: ${name}`, rates[name], target[runtime]);
    }
    console.log(`load average: ${loadavg().map((load) => load.toFixed(1)).join(" ")}\n`);
  }
  return 0;
});

function requestedRows(asked: readonly string[]): readonly string[] {
  const unknown = asked.find((name) => !NAMES.includes(name));
  if (unknown === undefined) return asked.length > 0 ? asked : NAMES;
  throw new UsageError(`Cannot run row "${unknown}": expected one of ${NAMES.join(", ")}`);
}

function print(title: string, row: Rates[string], target: number): void {
  console.log(title);
  for (const [name, rates] of Object.entries(row)) {
    const ratios = rates.map((rate, round) => rate / (row.control?.[round] ?? NaN));
    const ratio = median(ratios);
    const rate = Math.round(median(rates)).toLocaleString("en").padStart(11);
    const spread = `${Math.min(...ratios).toFixed(2)}-${Math.max(...ratios).toFixed(2)}`;
    const verdict = name === "pulsing" ? `  >=${target}x ${ratio >= target ? "ok" : "MISS"}` : "";
    console.log(`  ${name.padEnd(10)}${rate}/s  ${ratio.toFixed(2)}x  ${spread}${verdict}`);
  }
}

function median(values: readonly number[]): number {
  return values.toSorted((one, other) => one - other)[(values.length - 1) >> 1] ?? NaN;
}
