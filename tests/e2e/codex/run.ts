/**
 * The real Codex CLI, through `pulsing router` and `pulsing model`, against a scripted model.
 *
 * @module
 */

// deno-lint-ignore-file no-console -- a command-line tool

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdir, mkdtemp, rm, writeFile } from "node:fs/promises";
import { networkInterfaces } from "node:os";
import { delimiter, dirname, join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { type Runtime, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { asProcess } from "../../cli/running_command.ts";
import { readArguments, runTool } from "../../tools/command_line.ts";
import { inNamespace } from "../../tools/network_namespace.ts";
import { installForJavascript } from "../sdks/installation.ts";
import {
  chunk,
  DONE,
  type Exchange,
  type Json,
  MockServer,
  saying,
} from "../../openai/upstream/mock_server.ts";

const HELP = `deno task check codex [--short]

Lets Codex CLI finish a turn with two tool calls, through a router on Deno and one on Bun. It runs in
a network namespace with only a loopback, and with its analytics and update checks off. The first
run installs it into ~/.cache/pulsing-test-sdks-*. Without a namespace it prints SKIP.

--short  only on Deno`;

const CODEX = "@openai/codex@0.177.3";
const NOTE = "The password of the day is rhubarb.";
const TIMEOUT_MS = 120_000;

/** One tool in a namespace and one without. The model calls them in this order. */
const CALLS = [
  { name: "goals__get_goal", arguments: "{}" },
  { name: "exec_command", arguments: '{"cmd":"cat note.txt","login":false}' },
];

await runTool(async (args) => {
  const { short, help, installed } = readArguments(args, {
    short: { type: "boolean" },
    installed: { type: "string" }, // set by this program, for its second run in the namespace
    help: { type: "boolean" },
  });
  if (help) {
    console.log(HELP);
    return 0;
  }
  const runtimes: readonly Runtime[] = short ? ["deno"] : ["deno", "bun"];
  if (installed === undefined) return await installAndIsolate(runtimes, args);
  assert.deepEqual(Object.keys(networkInterfaces()), ["lo"], "Codex must have no way out");
  for (const runtime of runtimes) {
    console.log(
      `OK    Codex finishes a turn on ${runtime}: ${await checkTurn(runtime, installed)}`,
    );
  }
  console.log(`${runtimes.length} passed, 0 failed`);
  return 0;
});

/** Fetches all that needs the network, and then runs this program again without one. */
async function installAndIsolate(runtimes: readonly Runtime[], args: readonly string[]) {
  let folder: string;
  try {
    folder = await installForJavascript([CODEX]);
  } catch (error) {
    console.log(`SKIP  Codex cannot be installed: ${error}`);
    return 0;
  }
  const commands = await Promise.all(runtimes.map((runtime) => runtimeCommand(runtime)));
  const folders = commands.map(({ command }) => dirname(command));
  const path = `PATH=${[...folders, process.env.PATH].join(delimiter)}`;
  const self = [process.execPath, "run", "-A", fileURLToPath(import.meta.url)];
  const code = inNamespace(["env", path, ...self, ...args, "--installed", folder]);
  if (code === undefined) console.log("SKIP  Codex: it needs unshare and ip, for a namespace");
  return code ?? 0;
}

async function checkTurn(runtime: Runtime, installed: string): Promise<string> {
  await using server = await MockServer.start();
  server.onPost = scriptedModel;
  const pulsing = await asProcess(runtime, { PULSING_ADDR: "" });
  await using router = pulsing("router --addr 127.0.0.1:0");
  const { addr, url } = await router.value();
  await using model = pulsing(`model ${server.url} --seed ${addr}`);
  await model.value();
  const answer = await runCodex(installed, url);
  const results = resultsIn(server.posts.at(-1)!.body);
  assert.deepEqual(JSON.parse(results[0]!).goal, null, "Codex has run the tool of the namespace");
  assert.equal(answer, NOTE, `the tools have returned ${results}`);
  return JSON.stringify(answer);
}

/** Calls each tool and repeats the note. Like Qwen's template, it allows one system message. */
function scriptedModel(exchange: Exchange): void {
  const { messages, tools } = exchange.body;
  const results = resultsIn(exchange.body);
  const call = CALLS[results.length];
  if (messages.slice(1).some(({ role }: Json) => role === "system" || role === "developer")) {
    exchange.answer(400, { error: { message: "System message must be at the beginning" } });
  } else if (call === undefined) {
    saying(results.at(-1)!.trim().split("\n").at(-1)!)(exchange);
  } else if (tools.some((tool: Json) => tool.function.name === call.name)) {
    const tool_calls = [{ index: 0, id: `call_${results.length}`, function: call }];
    exchange.end(chunk({ tool_calls }, "tool_calls"), DONE);
  } else {
    exchange.answer(400, { error: { message: `The tool ${call.name} has not arrived` } });
  }
}

function resultsIn({ messages }: Json): string[] {
  return messages.filter(({ role }: Json) => role === "tool").map(({ content }: Json) => content);
}

/** Returns the last message of a turn. Codex refuses a home in the folder for temporary files. */
async function runCodex(installed: string, url: string): Promise<string> {
  const home = await mkdtemp(join(installed, "home-"));
  try {
    const cwd = join(home, "work");
    await mkdir(cwd);
    await writeFile(join(cwd, "note.txt"), NOTE);
    await writeFile(join(home, "config.toml"), configuration(url));
    const running = promisify(execFile)(
      join(installed, "node_modules", ".bin", "codex"),
      ["exec", "--skip-git-repo-check", "What does the note say?"],
      { cwd, env: { PATH: process.env.PATH, HOME: home, CODEX_HOME: home }, timeout: TIMEOUT_MS },
    );
    running.child.stdin?.end();
    return (await running).stdout.trim();
  } finally {
    await rm(home, { recursive: true, force: true, maxRetries: 3 });
  }
}

function configuration(url: string): string {
  return `model = "llm"
model_provider = "pulsing"
check_for_update_on_startup = false
analytics.enabled = false
feedback.enabled = false
otel.exporter = "none"
otel.metrics_exporter = "none"

[model_providers.pulsing]
name = "Pulsing"
base_url = "${url}"
`;
}
