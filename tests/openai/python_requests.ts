/**
 * Checks that every request of Python's `openai` package reaches the port of a node.
 *
 * Python writes the head and the body of a request separately, some microseconds apart.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { spawnSync } from "node:child_process";
import { homedir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { startScript } from "../tools/other_runtime.ts";
import { readCommandLine, runTool, UsageError } from "../tools/command_line.ts";

const HELP = `Sends 10000 requests of Python's openai package to a node on each runtime, each on a
new connection and with a body of up to 300 kB. It installs the package in your cache folder.

  deno task check python [--short] [deno] [bun] [node]

  --short   300 requests`;

const VERSION = "3.76.1";
const MOST_BYTES = 300_000;
const RUNTIMES = ["deno", "bun", "node"] as const;
const NODE = new URL("./checksum_node.ts", import.meta.url);
const CLIENT = fileURLToPath(new URL("./python_requests.py", import.meta.url));
const CACHE = process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache");
const FOLDER = join(CACHE, `pulsing-test-openai-${VERSION}`);
const PYTHON = join(FOLDER, process.platform === "win32" ? "Scripts" : "bin", "python");

await runTool(async (args) => {
  const flag = { type: "boolean" } as const;
  const { values, positionals } = readCommandLine(args, { short: flag, help: flag });
  if (values.help) return console.log(HELP), 0;
  const chosen = RUNTIMES.filter((name) => positionals.length === 0 || positionals.includes(name));
  if (chosen.length < positionals.length) throw new UsageError(`Expected ${RUNTIMES.join(", ")}`);
  if (!install()) return console.log(`SKIP: needs python3 with venv, and openai ${VERSION}`), 0;
  const count = values.short ? 300 : 10_000;
  let failed = 0;
  for (const runtime of chosen) {
    await using node = await startScript(runtime, NODE);
    const outcomes = run(PYTHON, CLIENT, node.line, `${count}`, `${MOST_BYTES}`);
    const { intact, connections } = JSON.parse(outcomes ?? "{}");
    const isRight = intact === count && connections === count;
    console.log(`${isRight ? "OK  " : "FAIL"}  ${runtime}: ${outcomes ?? "the client has failed"}`);
    if (!isRight) failed++;
  }
  return failed === 0 ? 0 : 1;
});

function install(): boolean {
  if (spawnSync(PYTHON, ["-c", "import openai"], { stdio: "ignore" }).status === 0) return true;
  const pip = ["-m", "pip", "install", "--quiet", "--disable-pip-version-check"];
  return run("python3", "-m", "venv", "--clear", FOLDER) !== undefined &&
    run(PYTHON, ...pip, `openai==${VERSION}`) !== undefined;
}

/** What a program prints; `undefined` if it fails. */
function run(program: string, ...args: string[]): string | undefined {
  const { status, stdout } = spawnSync(program, args, {
    stdio: ["ignore", "pipe", "inherit"],
    encoding: "utf8",
    timeout: 1_800_000,
  });
  return status === 0 ? stdout.trim() : undefined;
}
