/**
 * The checks of Python actors that need tools, a model or several interpreters.
 *
 * ```sh
 * deno task check python-actors
 * ```
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { homedir } from "node:os";
import { delimiter, join } from "node:path";
import process from "node:process";
import config from "../../deno.json" with { type: "json" };
import { isBefore } from "../../lib/world/runtime.ts";
import { canImport, PYTHON, type PythonPackage } from "../bootstrap/python.ts";
import { type Command, Project } from "../e2e/install/project.ts";
import { BUN, DENO, NODE, Sources } from "../e2e/install/sources.ts";
import { ROOT } from "../tools/source_file.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";
import { readCommandLine, runTool } from "../tools/command_line.ts";
import { shellLine } from "../tools/shell_line.ts";

const HELP = `deno task check python-actors [--short] [--seconds N] [WORD...]

Runs ruff, mypy and the fuzzer; the tests on the oldest and the newest Python of this machine; the
manual's program with a virtual environment and with uv; the pip package; and a real model in
projects that have installed the package. "deno task install:python" installs what it needs.

--short    fewer tests on each Python, a fixed seed for the fuzzer, and the model in one project
--seconds  how long the fuzzer runs (default 60, with --short 5)
WORD       only the checks that have one of the words in their name`;

const OLDEST = "3.10";

/** Thrown by a check that cannot run here. */
class Skip extends Error {}

interface Setting {
  readonly sources: Sources;
  readonly isShort: boolean;
  readonly seconds: string;
}

const INTERPRETERS = findInterpreters();
const checkout = new Project(ROOT, {
  NO_COLOR: "1",
  HF_HUB_DISABLE_TELEMETRY: "1",
  PYTHONDONTWRITEBYTECODE: "", // or each start of the model would compile its libraries again
});

const CHECKS: Readonly<Record<string, (setting: Setting) => Promise<unknown>>> = {
  async "ruff"() {
    await checkout.run(pythonWith("ruff"), "-m", "ruff", "check");
    await checkout.run(PYTHON, "-m", "ruff", "format", "--diff");
  },
  "mypy": () => checkout.run(pythonWith("mypy"), "-m", "mypy"),
  async "the wire vectors and the fuzzer, with numpy"({ isShort, seconds }) {
    await checkout.run(pythonWith("numpy"), "tests/python/vectors.py");
    const flags = [`--seconds=${seconds}`, ...isShort ? ["--seed=1"] : []];
    console.log(await checkout.run(PYTHON, "tests/python/fuzz.py", ...flags));
  },
  "the tests on the oldest Python": (setting) => testOn(setting, (all) => all.find(isOldest)),
  "the tests on the newest Python": (setting) => testOn(setting, (all) => all.at(-1)),
  async "a real Python that is too old is named"() {
    const old = INTERPRETERS.filter(({ version }) => isBefore(version, OLDEST));
    if (old.length === 0) throw new Skip("there is none");
    for (const { path, version } of [old[0]!, old.at(-1)!]) {
      const output = await checkout.run(DENO, "run", "-A", "tests/python/node_script.ts", path);
      if (!output.includes(`is Python ${version}, and ${OLDEST} or later`)) throw new Error(output);
    }
  },
  "the manual's program, with a virtual environment and with uv": checkManual,
  "pip installs the package from a git URL, and its node starts on Deno and Bun": checkPip,
  "a model, from JSR on Deno": ({ sources }) =>
    checkModel(sources.project(), [DENO, "run", "-A"], `jsr:${config.name}@${config.version}`),
  "a model, from npm pack on Node": async ({ sources }) =>
    checkModel(await sources.installed("npm", "tarball"), [NODE]),
  "a model, from npm pack on Bun": async ({ sources }) =>
    checkModel(await sources.installed("bun", "tarball"), [BUN]),
};

await runTool(async (args) => {
  const { values: { short = false, seconds, help }, positionals: words } = readCommandLine(args, {
    short: { type: "boolean" },
    seconds: { type: "string" },
    help: { type: "boolean" },
  });
  if (help) {
    console.log(HELP);
    return 0;
  }
  await using folder = await temporaryFolder();
  await using sources = new Sources(folder.path, checkout.env);
  const setting = { sources, isShort: short, seconds: seconds ?? (short ? "5" : "60") };
  let failed = 0;
  for (const [name, check] of Object.entries(CHECKS)) {
    if (short && name.includes("from npm pack")) continue;
    if (words.length > 0 && !words.some((word) => name.includes(word))) continue;
    try {
      await check(setting);
      console.log(`OK    ${name}`);
    } catch (error) {
      if (!(error instanceof Skip)) failed++;
      console.log(
        error instanceof Skip ? `SKIP  ${name}: ${error.message}` : `FAIL  ${name}\n${error}`,
      );
    }
  }
  return failed === 0 ? 0 : 1;
});

function pythonWith(name: PythonPackage): string {
  if (canImport(name)) return PYTHON;
  throw new Skip(`${name} is missing, "deno task install:python" installs it`);
}

interface Interpreter {
  readonly path: string;
  readonly version: string;
}

function isOldest({ version }: Interpreter): boolean {
  return version.startsWith(`${OLDEST}.`);
}

/** The interpreters on the path and those of pyenv, the oldest first. */
function findInterpreters(): Interpreter[] {
  const list = (folder: string) =>
    existsSync(folder) ? readdirSync(folder).map((name) => join(folder, name)) : [];
  const ofPyenv = list(join(homedir(), ".pyenv/versions")).map((one) => join(one, "bin/python"));
  const onPath = `${process.env.PATH}`.split(delimiter).filter((one) => !one.endsWith("shims"))
    .flatMap(list).filter((path) => /\/python3(?:\.\d+)?$/.test(path));
  return [...ofPyenv, ...onPath].flatMap((path) => {
    const code = "import sys; print(sys.version.split()[0])";
    const { status, stdout } = spawnSync(path, ["-S", "-c", code], { encoding: "utf8" });
    return status === 0 ? [{ path, version: stdout.trim() }] : [];
  }).sort((one, other) => isBefore(one.version, other.version) ? -1 : 1);
}

async function testOn(
  { isShort }: Setting,
  choose: (all: Interpreter[]) => Interpreter | undefined,
): Promise<void> {
  const found = choose(INTERPRETERS.filter(({ version }) => !isBefore(version, OLDEST)));
  if (found === undefined) throw new Skip("it is neither on the path nor in pyenv");
  console.log(`      Python ${found.version}`);
  const names = ["calls", "values", "programs", ...isShort ? [] : ["process", "distances"]];
  const files = names.map((name) => `tests/python/${name}_test.ts`);
  // The tests that need packages have an interpreter of their own, and are skipped here.
  const variables = { PULSING_PYTHON: found.path, PULSING_TEST_PYTHON: "false" };
  const inOneIsolate = ["tests/tools/several_files.ts", "--", ...files];
  await checkout.with(variables).run(DENO, "test", "-A", "--no-check", ...inOneIsolate);
}

/** The first two blocks of the page are a Python file and the program that serves it. */
async function checkManual({ sources }: Setting): Promise<void> {
  const page = readFileSync(`${ROOT}docs/python.md`, "utf8");
  const blockOf = (language: string) => page.split(`\`\`\`${language}\n`)[1]!.split("```")[0]!;
  const specifier = `"jsr:${config.name}@${config.version}"`;
  const program = blockOf("ts ignore").replace(`"${config.name}"`, specifier);
  const expected = [...program.matchAll(/console\.log.* \/\/ (.*)/g)].map(([, line]) => line);
  const runIn = async (project: Project, main: string) => {
    project.write({ "main.ts": main, "stats.py": blockOf("python") });
    const output = await project.with({ PULSING_PYTHON: "", VIRTUAL_ENV: "" })
      .run(DENO, "run", "-A", "main.ts");
    if (output !== expected.join("\n")) throw new Error(`It printed:\n${output}`);
  };
  const withVenv = sources.empty();
  const uv = join(pythonWith("uv"), "../uv");
  await withVenv.run(uv, "venv", "--quiet", "--python", PYTHON);
  await withVenv.run(uv, "pip", "install", "--quiet", "--native-tls", "numpy");
  await runIn(withVenv, program);
  const command = JSON.stringify([uv, "run", "--with-requirements", "stats.py", "python"]);
  const withUv = sources.empty().with({ UV_NATIVE_TLS: "1", UV_PYTHON_DOWNLOADS: "never" });
  await runIn(withUv, program.replace('"Stats")', `"Stats", { python: ${command} })`));
}

async function checkPip({ sources }: Setting): Promise<void> {
  const project = sources.empty();
  await project.run(pythonWith("uv"), "-m", "venv", "--without-pip", "venv");
  const python = join(project.path, "venv/bin/python");
  await project.run(PYTHON, "-m", "pip", "--python", python, "install", await sources.gitUrl());
  const program = `
import asyncio, pulsing_core as pul
class Echo:
    def echo(self, value): return value
async def main():
    await pul.init("127.0.0.1:0", passphrase="long enough to be no word")  # needs npm packages
    pul.mount(Echo(), name="echo")
    assert await (await pul.resolve("echo")).echo(7) == 7
    await pul.shutdown()
asyncio.run(main())`;
  for (const runtime of [DENO, BUN]) {
    await project.with({ PULSING_COMMAND: shellLine([runtime]) }).run(python, "-c", program);
  }
  const onNode = project.with({ PULSING_COMMAND: NODE }).run(python, "-c", program);
  await assert.rejects(onNode, /Node cannot fetch the npm packages/);
}

async function checkModel(project: Project, run: Command, specifier = config.name): Promise<void> {
  const read = (name: string) => readFileSync(new URL(name, import.meta.url), "utf8");
  const script = read("embed_script.ts").replace(`"${config.name}"`, `"${specifier}"`);
  await project.write({ "embed.ts": script, "embed.py": read("embed.py") })
    .with({ PULSING_PYTHON: pythonWith("sentence-transformers") })
    .run(...run, "embed.ts");
}
