/**
 * Runs the tests of the release that use its public API with today's sources, on this runtime.
 *
 * ```sh
 * deno task check released
 * bun run tests/released/run.ts queue topic    # only files with one of these words in their path
 * ```
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { spawnSync } from "node:child_process";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import process from "node:process";
import { ownRuntime } from "../../lib/testing/processes/child_process.ts";
import { type Counts, readReport } from "../tools/report.ts";
import { ROOT } from "../source_file.ts";
import { OUTDATED } from "./outdated_tests.ts";
import { releaseFolder } from "./release.ts";
import { copySuite, suiteFiles } from "./suite.ts";

/** Time for one file, in milliseconds. */
const TIMEOUT_MS = 600_000;

const HELP = `deno task check released [--help] [WORD...]

Runs the tests of the release with the current code; with words, only files with one in their path.`;

const words = process.argv.slice(2);
if (words.includes("--help")) {
  console.log(HELP);
  process.exit(0);
}
const release = await releaseFolder();
const { usable, internal } = suiteFiles(release);
const files = usable.filter((file) => words.length === 0 || words.some((w) => file.includes(w)));
const sum = { passed: 0, failed: 0, outdated: 0, skipped: 0 };
// Inside of the checkout, so that the tests and their child processes find its packages.
const folder = await mkdtemp(join(ROOT, ".released-"));
try {
  await copySuite(release, folder);
  for (const file of files) count(file, await runFile(file));
} finally {
  await rm(folder, { recursive: true });
}
console.log(`${files.length} files were run; ${internal.length} others need inner modules`);
console.log(Object.entries(sum).map(([what, tests]) => `${tests} ${what}`).join(", "));
process.exitCode = sum.passed > 0 && sum.failed === 0 ? 0 : 1;

async function runFile(file: string): Promise<Counts> {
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

function count(file: string, { passed, failed, skipped, cancelled }: Counts): void {
  console.log(`${file}: ${passed} passed`);
  sum.passed += passed;
  sum.skipped += skipped.length;
  for (const name of skipped) console.log(`  SKIP ${name}`);
  for (const failure of [...failed, ...cancelled]) {
    const [name = ""] = failure.split("\n", 1);
    const known = OUTDATED.find(({ tests }) => tests.some((start) => name.startsWith(start)));
    sum[known === undefined ? "failed" : "outdated"]++;
    console.log(
      known === undefined ? `  FAILED ${failure}` : `  outdated: ${name}: ${known.reason}`,
    );
  }
}
