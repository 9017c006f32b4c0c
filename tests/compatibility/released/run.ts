/**
 * Runs the tests of the releases that use their public API with today's sources, on this runtime.
 *
 * ```sh
 * deno task check released
 * deno task check released --release 0.2.0 workflow   # only files with this word in their path
 * bun run tests/compatibility/released/run.ts
 * ```
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { spawnSync } from "node:child_process";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { ownRuntime } from "../../../lib/testing/processes/child_process.ts";
import { readCommandLine, runTool, UsageError } from "../../tools/command_line.ts";
import { type Counts, readReport } from "../../tools/report.ts";
import { ROOT } from "../../tools/source_file.ts";
import { releaseFolder } from "./release.ts";
import { copySuite, suiteFiles } from "./suite.ts";
import { type Suite, SUITES } from "./suites.ts";

/** Time for one file, in milliseconds. */
const TIMEOUT_MS = 600_000;

const NAMES = Object.keys(SUITES) as (keyof typeof SUITES)[];

const HELP = `deno task check released [--release NAME] [--help] [WORD...]

Runs the tests of the releases with the current code; with words, only files with one in their path.

  --release NAME   only one of ${NAMES.join(", ")}`;

const OPTIONS = { release: { type: "string" }, help: { type: "boolean", short: "h" } } as const;

const sum = { passed: 0, failed: 0, outdated: 0, skipped: 0 };

await runTool(async (args) => {
  const { values, positionals: words } = readCommandLine(args, OPTIONS);
  if (values.help) {
    console.log(HELP);
    return 0;
  }
  const names = NAMES.filter((name) => values.release === undefined || name === values.release);
  if (names.length === 0) {
    throw new UsageError(`Cannot run release "${values.release}": expected ${NAMES.join(" or ")}`);
  }
  for (const name of names) await runSuite(name, words);
  console.log(Object.entries(sum).map(([what, tests]) => `${tests} ${what}`).join(", "));
  return sum.passed > 0 && sum.failed === 0 ? 0 : 1;
});

async function runSuite(name: keyof typeof SUITES, words: readonly string[]): Promise<void> {
  const suite = SUITES[name];
  const release = await releaseFolder(name);
  const { usable, internal } = suiteFiles(suite, release);
  const files = usable.filter((file) => words.length === 0 || words.some((w) => file.includes(w)));
  // Inside of the checkout, so that the tests and their child processes find its packages.
  const folder = await mkdtemp(join(ROOT, ".released-"));
  try {
    await copySuite(suite, release, folder);
    for (const file of files) count(suite, file, await runFile(folder, file));
  } finally {
    await rm(folder, { recursive: true });
  }
  console.log(`${name}: ${files.length} files were run; ${internal.length} need inner modules`);
}

async function runFile(folder: string, file: string): Promise<Counts> {
  const report = join(folder, `${file}.xml`);
  const flags = ownRuntime === "deno"
    ? ["-A", "--no-check", `--junit-path=${report}`]
    : ["--reporter=junit", `--reporter-outfile=${report}`];
  const options = {
    cwd: folder,
    timeout: TIMEOUT_MS,
    encoding: "utf8",
    maxBuffer: 2 ** 28,
  } as const;
  const ended = spawnSync(process.execPath, ["test", ...flags, `./${file}`], options);
  const counts = readReport(await readFile(report, "utf8").catch(() => ""));
  if (ended.status === 0 || counts.failed.length > 0) return counts;
  return { ...counts, failed: [`outside of its tests\n${ended.stdout}${ended.stderr}`] };
}

function count(suite: Suite, file: string, { passed, failed, skipped, cancelled }: Counts): void {
  console.log(`${file}: ${passed} passed`);
  sum.passed += passed;
  sum.skipped += skipped.length;
  for (const name of skipped) console.log(`  SKIP ${name}`);
  for (const failure of [...failed, ...cancelled]) {
    const [name = ""] = failure.split("\n", 1);
    const known = suite.outdated.find(({ tests }) => tests.some((start) => name.startsWith(start)));
    sum[known === undefined ? "failed" : "outdated"]++;
    console.log(
      known === undefined ? `  FAILED ${failure}` : `  outdated: ${name}: ${known.reason}`,
    );
  }
}
