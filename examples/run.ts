/**
 * Runs the numbered examples on Deno and on Bun, and checks what they print.
 *
 * The expected output is in `expected/<name>.txt`.
 *
 * ```sh
 * deno task check examples                      # all
 * deno task check examples 22_queue 23_topic    # some
 * ```
 *
 * If the installed Bun has another version than the pinned one, the pinned one is run through
 * `npx`. Ends with code 1 if an example fails or prints something else, and then shows both
 * outputs.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { fileURLToPath } from "node:url";
import { bunCommand } from "../tests/tools/bun_command.ts";

/** How long one example may run, in milliseconds. After that it is ended, and has failed. */
const TIMEOUT_MS = 120_000;

interface Outcome {
  readonly code: number;
  readonly output: string;
  readonly errors: string;
}

const folder = new URL("./", import.meta.url);
const runtimes: Readonly<Record<string, readonly string[]>> = {
  deno: [Deno.execPath(), "run", "-A"],
  bun: [await bunCommand(), "run"],
};

const known = examples();
if (Deno.args.includes("--help")) {
  console.log(`deno task check examples [--help] [NAME...]\n\n  ${known.join("\n  ")}`);
  Deno.exit(0);
}
const unknown = Deno.args.find((name) => !known.includes(name));
if (unknown !== undefined) {
  console.error(`Cannot run example "${unknown}": expected none for all, or some of`, ...known);
  Deno.exit(2);
}
const failures: string[] = [];
for (const name of Deno.args.length > 0 ? Deno.args : known) {
  const expected = await Deno.readTextFile(new URL(`expected/${name}.txt`, folder));
  for (const [runtime, command] of Object.entries(runtimes)) {
    const outcome = await run([...command, fileURLToPath(new URL(`${name}.ts`, folder))]);
    const isRight = outcome.code === 0 && withoutReturns(outcome.output) === expected;
    console.log(`${isRight ? "ok" : "FAILED"} ${name} on ${runtime}`);
    if (!isRight) failures.push(describe(`${name} on ${runtime}`, expected, outcome));
  }
}
if (failures.length > 0) console.log(failures.join("\n"));
Deno.exit(failures.length === 0 ? 0 : 1);

function describe(which: string, expected: string, { code, output, errors }: Outcome): string {
  return `--- ${which}: expected, code 0\n${expected}--- got, code ${code}\n${output}${errors}---`;
}

function examples(): string[] {
  const names: string[] = [];
  for (const { name } of Deno.readDirSync(folder)) {
    if (/^\d\d_\w+\.ts$/.test(name)) names.push(name.slice(0, -".ts".length));
  }
  return names.sort();
}

/** Runs a program to its end. If it cannot be started, the code is 127, as in shells. */
async function run([program = "", ...args]: readonly string[]): Promise<Outcome> {
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const options = { args, cwd: new URL("../", folder), stdin: "null", signal } as const;
  try {
    const { code, stdout, stderr } = await new Deno.Command(program, options).output();
    return { code, output: toText(stdout), errors: toText(stderr) };
  } catch (error) {
    return { code: 127, output: "", errors: `${error}\n` };
  }
}

function toText(bytes: Uint8Array): string {
  return new TextDecoder().decode(bytes);
}

function withoutReturns(text: string): string {
  return text.replaceAll("\r\n", "\n");
}
