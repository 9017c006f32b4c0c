/**
 * Runs tests or checks on Deno and on Bun, and ends with one line that counts both.
 *
 * ```sh
 * deno task test                                  # the first tier
 * deno task test --slow                           # the second tier
 * deno task test entity                           # one folder of tests/, in both tiers
 * deno task test deno tests/base/address_test.ts   # one file on one runtime
 * ```
 *
 * Needs no more than npm: a Bun of another version than the pinned one is left alone and the
 * right one is run through `npx`. The end lists the slowest files, and the tests that were skipped or
 * failed, with their reasons. The names of the failed ones stand once more above the last line.
 *
 * One process runs many test files, and some processes run at the same time, since many tests wait.
 * The output of each comes when it has ended. Where an error outside of a test, or a crash, ends such
 * a process early, it counts as a failure, and each of its files is run in a process of its own.
 * Timed tests and checks come last, one process at a time.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { readCommandLine, runTool, UsageError } from "./tools/command_line.ts";
import { slowestLines, type Timed } from "./tools/file_times.ts";
import { partsOf, testFiles } from "./tools/parts.ts";
import { closingLines } from "./tools/report.ts";
import { putRuntimesOnPath } from "./tools/runtime_path.ts";
import { selectFiles } from "./tools/selection.ts";
import { type Job, runProcess, RUNTIMES } from "./tools/test_process.ts";
import { runsOnPush, selectTier, type Tier } from "./tools/tiers.ts";

const HELP = `deno task test [deno] [bun] [node] [FOLDER|FILE...] [OPTION...]

Runs the first tier of the tests, or both tiers of the given folders and files.

  deno, bun    the tests on this runtime; both if none is named
  node         the tests of workflows, agents, the gateway, the client, the node's port, the router
               and Python on Node
  FOLDER       only the tests in this folder of tests/, such as entity or queue/unit
  FILE         only this file, such as tests/base/address_test.ts; it may be a *_check.ts
  --slow       only the second tier: stress tests, many processes, and bounds on real time
  --push       only the part of the second tier that .ci/run takes on every push
  --all        both tiers
  --long       both tiers in their long form, with a fresh seed unless PULSING_TEST_SEED is set
  --only TEXT  only the tests whose name contains this text`;

const OPTIONS = {
  slow: { type: "boolean" },
  push: { type: "boolean" },
  all: { type: "boolean" },
  long: { type: "boolean" },
  only: { type: "string" },
  help: { type: "boolean", short: "h" },
} as const;

/** The folders and files whose tests also run on Node. */
const ON_NODE: readonly string[] = [
  "tests/ai/",
  "tests/cluster/visitor_test.ts",
  "tests/compatibility/distances/async_values_test.ts",
  "tests/gateway/",
  "tests/openai/official_client_test.ts",
  "tests/openai/upstream/",
  "tests/python/",
  "tests/pool/",
  "tests/transports/hand_over_test.ts",
  "tests/transports/http_handler_test.ts",
  "tests/workflow/",
  "tests/platform/busy_loop_test.ts",
  "tests/platform/unit/after_ticks_test.ts",
];

/** Processes that run tests at the same time: more than two, as most of their time they wait. */
const PROCESSES = 4;

/**
 * Each of these saves a tenth of Bun's processor time in the short form: it keeps free memory for
 * ten seconds, and leaves out its last compiler tier, which does not pay off in short processes.
 */
const THRIFTY_BUN = { MIMALLOC_PURGE_DELAY: "10000", BUN_JSC_useFTLJIT: "0" };

/** What the command line asks for. */
interface Request {
  readonly runtimes: readonly Job["runtime"][];
  readonly tiers: readonly Tier[];
  readonly isPush: boolean;
  readonly tests: readonly string[];
  readonly checks: readonly string[];
}

const folder = await Deno.makeTempDir();
const skipped: string[] = [];
const failed: string[] = [];
const fileTimes: Timed[] = [];
let passed = 0;
await runTool(main).finally(() => Deno.remove(folder, { recursive: true }));

async function main(args: readonly string[]): Promise<number> {
  const { values, positionals } = readCommandLine(args, OPTIONS);
  if (values.help) {
    console.log(HELP);
    return 0;
  }
  const request = readRequest(positionals, values);
  if (values.long) Deno.env.set("PULSING_TEST_LONG", "1");
  Deno.env.set("PULSING_TEST_ONLY", values.only ?? "");
  await putRuntimesOnPath(folder);
  await runAll(request);
  if (passed + failed.length + skipped.length === 0) {
    throw new UsageError(
      `Cannot run "${args.join(" ")}": it selects no test; some run only with --long`,
    );
  }
  const closing = closingLines({ passed, failed, skipped });
  console.log(["", ...slowestLines(fileTimes), ...closing].join("\n"));
  return failed.length === 0 ? 0 : 1;
}

function readRequest(
  names: readonly string[],
  flags: Readonly<Partial<Record<"slow" | "push" | "all" | "long", boolean>>>,
): Request {
  const runtimes = RUNTIMES.filter((runtime) => names.includes(runtime));
  const places = names.filter((name) => !runtimes.some((runtime) => runtime === name));
  const checks = places.filter((place) => place.endsWith("_check.ts"));
  const files = selectFiles(testFiles("tests/"), places.filter((place) => !checks.includes(place)));
  const hasOnlyChecks = checks.length > 0 && checks.length === places.length;
  const isSlow = flags.slow || flags.push;
  const tiers: Tier[] = isSlow && !flags.all ? [] : ["quick"];
  if (isSlow || flags.all || flags.long || places.length > 0) tiers.push("slow", "timed");
  return {
    runtimes: runtimes.length > 0 ? runtimes : ["deno", "bun"],
    tiers,
    isPush: flags.push ?? false,
    tests: hasOnlyChecks ? [] : files,
    checks,
  };
}

async function runAll(request: Request): Promise<void> {
  for (const tier of request.tiers) {
    const waiting = jobsOf(tier, request).values();
    const runJobs = async () => {
      for (const job of waiting) await run(job);
    };
    await Promise.all(Array.from({ length: tier === "timed" ? 1 : PROCESSES }, runJobs));
  }
  for (const runtime of request.runtimes) {
    await run({ name: "checks", runtime, files: request.checks, env: {}, isLive: true });
  }
}

/** The processes that run one tier, in the order in which they begin. */
function jobsOf(tier: Tier, request: Request): readonly Job[] {
  const isLive = tier === "timed";
  const env = tier === "timed" || Deno.env.get("PULSING_TEST_LONG") ? {} : THRIFTY_BUN;
  const jobs: Job[] = [];
  for (const part of partsOf(request.tests)) {
    for (const runtime of request.runtimes) {
      const files = part.files
        .filter((file) => runtime !== "node" || runsOnNode(file))
        .filter((file) => !request.isPush || tier === "quick" || runsOnPush(file, runtime));
      for (const selection of selectTier(tier, { runtime, files, read: Deno.readTextFileSync })) {
        jobs.push({ ...selection, name: `${tier}: ${part.name}`, runtime, env, isLive });
      }
    }
  }
  return jobs;
}

function runsOnNode(file: string): boolean {
  return ON_NODE.some((path) => file.startsWith(path));
}

/** Runs a job and counts its tests. */
async function run(job: Job): Promise<void> {
  if (job.files.length === 0) return;
  const began = performance.now();
  const { counts, output, times, faults, isCut } = await runProcess(job, folder);
  const seconds = Math.round((performance.now() - began) / 1_000);
  if (!job.isLive) console.log(output);
  console.log(`----- end of ${job.name} on ${job.runtime}, ${seconds} s -----\n`);
  const on = (test: string) => `on ${job.runtime}: ${test}`;
  failed.push(...faults.map((fault) => on(`${job.name}: ${fault}`)));
  if (isCut && job.files.length > 1) {
    for (const file of job.files) await run({ ...job, name: file, files: [file] });
    return;
  }
  fileTimes.push(...times);
  passed += counts.passed;
  skipped.push(...counts.skipped.map(on));
  const notRun = counts.cancelled.map((test) => `${test}\n    was not run, an error came first`);
  failed.push(...[...counts.failed, ...notRun].map(on));
}
