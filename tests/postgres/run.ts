/**
 * Runs the checks of the backend "postgres" that are too slow for the test suite.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import process from "node:process";
import { runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { readArguments, runTool, UsageError } from "../tools/command_line.ts";
import { whyNoPgBouncer } from "./server.ts";

/** One command, and the forms of the check that run it. */
interface Step {
  readonly name: string;
  readonly forms: readonly ("short" | "long")[];
  readonly command: readonly string[];
}

const DENO = process.execPath;
const BUN = (await runtimeCommand("bun")).command;

/** Tests that start servers of their own. */
const FILES = readdirSync(new URL(".", import.meta.url))
  .filter((name) => name.endsWith("_check.ts")).map((name) => `./tests/postgres/${name}`);

const STEPS: readonly Step[] = [
  {
    name: "tests on Deno",
    forms: ["short", "long"],
    command: [DENO, "test", "-A", "--no-check", "tests/tools/several_files.ts", "--", ...FILES],
  },
  { name: "tests on Bun", forms: ["long"], command: [BUN, "test", ...FILES] },
  step("long", "entities --backend postgres --pgbouncer --short"),
  step("long", "entities --backend postgres --seconds 40"),
  step("long", "entities --backend postgres --seconds 40 --pgbouncer"),
  step("long", "workflows --backend postgres --seconds 40"),
  step("long", "workflows --backend postgres --seconds 40 --pgbouncer"),
  step("short", "queue --backend postgres --pgbouncer --seconds 5 --nodes 2 --seed 170012"),
  step("long", "queue --backend postgres --seconds 40"),
  step("long", "queue --backend postgres --seconds 40 --pgbouncer --seed 2"),
  step("long", "entities --backend postgres --seconds 40 --failover"),
  step("long", "workflows --backend postgres --seconds 40 --failover"),
  step("long", "queue --backend postgres --seconds 40 --failover"),
  step("long", "agent --storage postgres --short"),
];

const HELP = `Checks the backend "postgres" against real servers, directly and through PgBouncer.

  --short       for CI
  --only WORD   only the steps with the word in their name
  -h, --help    this text

${STEPS.map(({ name, forms }) => `  ${forms.join(", ").padEnd(12)}  ${name}`).join("\n")}

PULSING_TEST_POSTGRES names the folder with the programs of another server than the installed one.`;

await runTool(async (args) => {
  const { short, only = "", help } = readArguments(args, {
    short: { type: "boolean" },
    only: { type: "string" },
    help: { type: "boolean", short: "h" },
  });
  if (help || whyNoPgBouncer) {
    return console.log(help ? HELP : `SKIP PostgreSQL: ${whyNoPgBouncer}`), 0;
  }
  const steps = STEPS.filter(({ name, forms }) =>
    forms.includes(short ? "short" : "long") && name.includes(only)
  );
  if (steps.length === 0) {
    throw new UsageError(`Cannot run "${only}": no step has that in its name`);
  }
  const env = { ...process.env, PULSING_TEST_LONG: short ? "" : "1" };
  const failed: string[] = [];
  for (const { name, command: [program = "", ...rest] } of steps) {
    console.log(`== ${name}`);
    const [code] = await once(spawn(program, rest, { stdio: "inherit", env }), "exit");
    if (code !== 0) failed.push(name);
  }
  for (const name of failed) console.log(`FAILED ${name}`);
  console.log(`postgres: ${steps.length - failed.length} ok, ${failed.length} failed`);
  return failed.length === 0 ? 0 : 1;
});

/** Another check, by its command line. */
function step(form: "short" | "long", name: string): Step {
  return {
    name,
    forms: [form],
    command: [DENO, "run", "-A", "tests/check.ts", ...name.split(" ")],
  };
}
