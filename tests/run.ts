/**
 * Runs the tests on Deno and on Bun, and ends with one line that counts both.
 *
 * ```sh
 * deno task test                                  # both
 * deno task test bun                              # one of them
 * deno task test entity                           # one folder of tests/
 * deno task test deno tests/lib/address_test.ts   # one file on one runtime
 * deno task test --long                           # the long form of the stress tests
 * ```
 *
 * Needs no more than npm: a Bun of another version than the pinned one is left alone and the
 * right one is run through `npx`. Tests that were skipped or failed are listed at the end with their
 * reasons. The names of the failed ones stand once more right above the last line.
 *
 * One process runs many test files, and some processes run at the same time, since many tests wait.
 * The output of each comes when it has ended. Where an error outside of a test, or a crash, ends such
 * a process early, it counts as a failure, and each of its files is run in a process of its own.
 * Tests whose promise is a time come last, one runtime after the other.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { type Part, partsOf, testFiles, TIMED } from "./tools/parts.ts";
import { closingLines, type Counts, readReport, readStrayErrors } from "./tools/report.ts";
import { putRuntimesOnPath } from "./tools/runtime_path.ts";
import { selectFiles } from "./tools/selection.ts";
import { isLong } from "./tools/test_length.ts";
import { runtimeCommand } from "../lib/testing/processes/child_process.ts";
import { readCommandLine, runTool, UsageError } from "./tools/command_line.ts";

const HELP = `deno task test [deno] [bun] [node] [FOLDER|FILE...] [--long] [--help]

  deno, bun  the tests on this runtime; both if none is named
  node       the tests of the gateway, the client, the node's port, the OpenAI router and Python on Node
  FOLDER     only the tests in this folder of tests/, such as entity or queue/unit
  FILE       only this test file, such as tests/lib/address_test.ts
  --long     the long form of the stress tests`;

const OPTIONS = { long: { type: "boolean" }, help: { type: "boolean", short: "h" } } as const;

/** The test files that also run on Node. */
const ON_NODE =
  /^tests\/(?:gateway\/|compatibility\/distances\/async_values_|world\/busy_loop_|python\/|transports\/(?:http_handler|hand_over)_|openai\/(?:official_client_|upstream\/))/;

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
type Command = (
  report: string,
  files: readonly string[],
) => readonly string[] | Promise<readonly string[]>;

const commands: Readonly<Record<string, Command>> = {
  deno: (report, files) => [
    // Types are checked by `deno task check types`.
    ...[Deno.execPath(), "test", "-A", "--no-check", `--junit-path=${report}`],
    // The tasks have installed the packages, so no worker thread needs to check them again.
    "--node-modules-dir=manual",
    // For each file that it is given, `deno test` starts an isolate, which loads all modules.
    ...["tests/tools/several_files.ts", "--", ...files],
  ],
  bun: (report, files) => [
    ...["bun", "test", "--reporter=junit", `--reporter-outfile=${report}`],
    ...files.map((file) => `./${file}`), // without "./" it is a part of a name
  ],
  node: async (report, files) => [
    ...[(await runtimeCommand("node")).command, "--test", "--test-isolation=none"],
    ...["--test-reporter=spec", "--test-reporter-destination=stdout"],
    ...["--test-reporter=junit", `--test-reporter-destination=${report}`],
    ...files,
  ],
};

const folder = await Deno.makeTempDir();
const skipped: string[] = [];
const failed: string[] = [];
let passed = 0;
await runTool(main).finally(() => Deno.remove(folder, { recursive: true }));

async function main(args: readonly string[]): Promise<number> {
  const { values, positionals } = readCommandLine(args, OPTIONS);
  if (values.help) {
    console.log(HELP);
    return 0;
  }
  const runtimes = positionals.filter((name) => Object.hasOwn(commands, name));
  const places = positionals.filter((name) => !runtimes.includes(name));
  const files = selectFiles(testFiles("tests/"), places);
  if (runtimes.includes("node") && !files.some((file) => ON_NODE.test(file))) {
    throw new UsageError(`Cannot run "${places.join(" ")}" on Node: none of its tests run there`);
  }
  if (values.long) Deno.env.set("PULSING_TEST_LONG", "1");
  else if (!isLong) { for (const entry of Object.entries(THRIFTY_BUN)) Deno.env.set(...entry); }
  await putRuntimesOnPath(folder);
  await runAll(files, runtimes.length > 0 ? runtimes : ["deno", "bun"]);
  console.log(["", ...closingLines({ passed, failed, skipped })].join("\n"));
  return failed.length === 0 ? 0 : 1;
}

async function runAll(files: readonly string[], runtimes: readonly string[]): Promise<void> {
  const names = runtimes.filter((runtime) => runtime !== "node");
  const jobs = partsOf(files).flatMap((part) => names.map((runtime) => ({ ...part, runtime })));
  if (runtimes.includes("node")) {
    jobs.push({ name: "HTTP", runtime: "node", files: files.filter((file) => ON_NODE.test(file)) });
  }
  const waiting = jobs.values();
  const runJobs = async () => {
    for (const job of waiting) await run(job);
  };
  await Promise.all(Array.from({ length: PROCESSES }, runJobs));
  for (const name of Object.keys(THRIFTY_BUN)) Deno.env.delete(name);
  const timed = { name: TIMED, files: files.filter((file) => file.startsWith(TIMED)) };
  for (const runtime of names) await run({ ...timed, runtime });
}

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
  const { code, output } = await execute(await commands[runtime]?.(report, files) ?? []);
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
