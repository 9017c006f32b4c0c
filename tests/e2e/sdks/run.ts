/**
 * Real SDKs, with only their base URL set, against a router on Deno and one on Bun.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import { copyFile, mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import {
  ChildProcess,
  type RuntimeCommand,
  runtimeCommand,
} from "../../../lib/testing/processes/child_process.ts";
import { endsWithin, systemClock } from "../../../lib/world/clock.ts";
import { startScript } from "../../tools/other_runtime.ts";
import { readArguments, runTool } from "../../tools/command_line.ts";
import { installForJavascript, installForPython } from "./installation.ts";

const HELP = `deno task check sdks [--short]

Runs openai and LangChain for JavaScript and Python, the AI SDK and @openai/agents against routers
on Deno and Bun. The first run installs them into ~/.cache/pulsing-test-sdks-*.

--short  without LangChain for Python`;

/** Tracing is off, and a client that misses its base URL stays on this machine. */
const ENV = {
  OPENAI_API_KEY: "example-key",
  OPENAI_BASE_URL: "http://127.0.0.1:0/v1",
  OPENAI_AGENTS_DISABLE_TRACING: "1",
  LANGSMITH_TRACING: "false",
  LANGSMITH_TRACING_V2: "false",
  LANGCHAIN_TRACING: "false",
  LANGCHAIN_TRACING_V2: "false",
  DO_NOT_TRACK: "1",
  NO_PROXY: "127.0.0.1",
  no_proxy: "127.0.0.1",
};

const TIMEOUT_MS = 240_000;
const here = (name: string) => new URL(name, import.meta.url);
const counts = { passed: 0, failed: 0 };

await runTool(async (args) => {
  const { short, help } = readArguments(args, {
    short: { type: "boolean" },
    help: { type: "boolean" },
  });
  if (help) return (console.log(HELP), 0);
  await using onDeno = await startScript("deno", here("router_script.ts"));
  await using onBun = await startScript("bun", here("router_script.ts"));
  const routers = [`deno=${onDeno.line}`, `bun=${onBun.line}`];
  await Promise.all([
    checkJavascript(routers),
    checkPython(short ? "openai" : "langchain", routers),
  ]);
  console.log(`${counts.passed} passed, ${counts.failed} failed`);
  return counts.failed === 0 ? 0 : 1;
});

async function checkJavascript(routers: readonly string[]): Promise<void> {
  const installed = await installForJavascript().catch(skip("JAVASCRIPT"));
  if (installed === undefined) return;
  const folder = await mkdtemp(join(installed, "run-"));
  try {
    const copy = pathToFileURL(join(folder, "clients.ts"));
    await copyFile(here("javascript_clients.ts"), copy);
    await runClients(await runtimeCommand("node"), copy, routers);
  } finally {
    await rm(folder, { recursive: true });
  }
}

async function checkPython(set: "openai" | "langchain", routers: readonly string[]): Promise<void> {
  const command = await installForPython(set).catch(skip("PYTHON"));
  if (command === undefined) return;
  await runClients({ command, args: ["-u"] }, here("python_clients.py"), [set, ...routers]);
}

function skip(language: string): (error: Error) => undefined {
  return ({ message }) => void console.log(`SKIP  ALL SDKS FOR ${language}: ${message}`);
}

async function runClients(command: RuntimeCommand, script: URL, args: readonly string[]) {
  const onLine = (line: string) => {
    console.log(line);
    if (line.startsWith("ok ")) counts.passed++;
    if (line.startsWith("FAILED ")) counts.failed++;
  };
  await using child = new ChildProcess({ command, script, args, env: ENV, onLine });
  const how = await endsWithin(systemClock, child.ended, TIMEOUT_MS)
    ? await child.ended
    : "too late";
  if (how !== "with code 0") onLine(`FAILED ${command.command} ended ${how}`);
}
