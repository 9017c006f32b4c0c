/**
 * Runs the tests on Deno and on Bun, and ends with one line that counts both.
 *
 * ```sh
 * deno task test        # both
 * deno task test:bun    # one of them
 * deno task test:long   # both, with the long form of the stress tests
 * ```
 *
 * Needs no more than npm: a Bun of another version than the pinned one is left alone and the
 * right one is run through `npx`. Tests that failed are named once more at the end, and so are
 * those that were skipped, both with their reasons; the line before the last one counts these.
 *
 * One process runs many test files, and some processes run at the same time, since many tests wait.
 * The output of each comes when it has ended. Where an error outside of a test, or a crash, ends such
 * a process early, it counts as a failure, and each of its files is run in a process of its own.
 * Tests whose promise is a time come last, one runtime after the other.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { type Part, partsOf, testFiles, TIMED } from "./parts.ts";
import { type Counts, readReport, readStrayErrors } from "./report.ts";
import { putRuntimesOnPath } from "./runtime_path.ts";
import { isLong } from "./test_length.ts";

/** Processes that run tests at the same time: more than two, as most of their time they wait. */
const PROCESSES = 6;

/**
 * Each of these saves a tenth of Bun's processor time in the short form: it keeps free memory for ten
 * seconds, and leaves out its last compiler tier, which does not pay off in processes this short.
 */
const THRIFTY_BUN = { MIMALLOC_PURGE_DELAY: "10000", BUN_JSC_useFTLJIT: "0" };

/** A part on a runtime. */
interface Job extends Part {
  readonly runtime: string;
}

/** The command that runs test files. */
type Command = (report: string, files: readonly string[]) => readonly string[];

const commands: Readonly<Record<string, Command>> = {
  deno: (report, files) => [
    // Types are checked by `deno task check:types`.
    ...[Deno.execPath(), "test", "-A", "--no-check", `--junit-path=${report}`],
    // The tasks have installed the packages, so no worker thread needs to check them again.
    "--node-modules-dir=manual",
    // For each file that it is given, `deno test` starts an isolate, which loads all modules.
    ...["tests/several_files.ts", "--", ...files],
  ],
  bun: (report, files) => [
    ...["bun", "test", "--reporter=junit", `--reporter-outfile=${report}`],
    ...files.map((file) => `./${file}`), // without "./" it is a part of a name
  ],
};

const names = Deno.args.length > 0 ? Deno.args : Object.keys(commands);
const unknown = names.find((name) => !(name in commands));
if (unknown !== undefined) {
  console.error(`Cannot run tests on "${unknown}": expected ${Object.keys(commands).join(" or ")}`);
  Deno.exit(2);
}
if (!isLong) { for (const [name, value] of Object.entries(THRIFTY_BUN)) Deno.env.set(name, value); }
const folder = await Deno.makeTempDir();
const skipped: string[] = [];
const failed: string[] = [];
let passed = 0;
try {
  await putRuntimesOnPath(folder);
  const files = testFiles("tests/");
  const jobs = partsOf(files).flatMap((part) => names.map((runtime) => ({ ...part, runtime })));
  const waiting = jobs.values();
  const runJobs = async () => {
    for (const job of waiting) await run(job);
  };
  await Promise.all(Array.from({ length: PROCESSES }, runJobs));
  for (const name of Object.keys(THRIFTY_BUN)) Deno.env.delete(name);
  const timed = { name: TIMED, files: files.filter((file) => file.startsWith(TIMED)) };
  for (const runtime of names) await run({ ...timed, runtime });
} finally {
  await Deno.remove(folder, { recursive: true });
}
const lines = [
  ...skipped.map((test) => `skipped ${test}`),
  ...failed.map((test) => `FAILED ${test}`),
  ...skipped.length > 0 ? [`${skipped.length} SKIPPED, for the reasons above`] : [],
];
console.log(["", ...lines, `${passed} passed, ${failed.length} failed`].join("\n"));
Deno.exit(failed.length === 0 ? 0 : 1);

/** Runs a part and counts its tests. */
async function run(job: Job): Promise<void> {
  if (job.files.length === 0) return; // told no file, Bun would run all
  const began = performance.now();
  const { counts, output, faults, isCut } = await runFiles(job);
  const seconds = Math.round((performance.now() - began) / 1_000);
  console.log(`\n----- ${job.name} on ${job.runtime}, ${seconds} s -----\n${output}`);
  const on = (test: string) => `on ${job.runtime}: ${test}`;
  failed.push(...faults.map((fault) => on(`${job.name}: ${fault}`)));
  if (isCut && job.files.length > 1) {
    for (const file of job.files) await run({ ...job, name: file, files: [file] });
    return;
  }
  passed += counts.passed;
  skipped.push(...counts.skipped.map(on));
  const notRun = counts.cancelled.map((test) => `${test}\n    was not run, an error came first`);
  failed.push(...[...counts.failed, ...notRun].map(on));
}

/** What came of some test files. */
interface Outcome {
  readonly counts: Counts;
  readonly output: string;
  /** What went wrong outside of tests. */
  readonly faults: readonly string[];
  /** Whether it ended before all tests were run. */
  readonly isCut: boolean;
}

async function runFiles({ runtime, files }: Job): Promise<Outcome> {
  const report = await Deno.makeTempFile({ dir: folder, prefix: runtime, suffix: ".xml" });
  const { code, output } = await execute(commands[runtime]?.(report, files) ?? []);
  const counts = readReport(await Deno.readTextFile(report).catch(() => ""));
  const strayErrors = readStrayErrors(output).map((error) => `an error outside of tests${error}`);
  const hasReport = counts.passed + counts.failed.length + counts.skipped.length > 0;
  const isExplained = strayErrors.length > 0 ||
    hasReport && (code === 0 || counts.failed.length > 0);
  const why = isExplained ? [] : [`it ended with code ${code} and no failed test`];
  const isCut = !hasReport || counts.cancelled.length > 0;
  return { counts, output, faults: [...strayErrors, ...why], isCut };
}

/** Runs a program; 127 when it cannot be started, as shells do. */
async function execute(
  [program = "", ...args]: readonly string[],
): Promise<{ readonly code: number; readonly output: string }> {
  try {
    const command = new Deno.Command(program, { args, stdin: "null" });
    const { code, stdout, stderr } = await command.output();
    const texts = [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes));
    return { code, output: texts.join("") };
  } catch (error) {
    return { code: 127, output: String(error) };
  }
}
