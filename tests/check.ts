/**
 * The checks that are not part of `deno task test`.
 *
 * ```sh
 * deno task check                     # lists them
 * deno task check fuzz --seconds 60
 * ```
 *
 * @module
 */

import { readdirSync } from "node:fs";
import config from "../deno.json" with { type: "json" };
import { runTool } from "./tools/command_line.ts";
import { type NamedCommands, runNamed, script } from "./tools/named_commands.ts";

const PAGES = readdirSync(new URL("../docs/", import.meta.url))
  .filter((name) => name.endsWith(".md"))
  .map((name) => `docs/${name}`);

const CHECKS: NamedCommands = {
  style: { about: "format and lint rules", steps: [["fmt", "--check"], ["lint"]], isPlain: true },
  types: {
    about: "the types of all files, and the doc comments of the exports",
    steps: [["check"], ["doc", "--lint", ...Object.values(config.exports)]],
    isPlain: true,
  },
  docs: {
    about: "the examples in the README, the manual and the doc comments",
    steps: [["test", "--doc", "-A", "README.md", ...PAGES, "mod.ts", "lib", "transports"]],
    isPlain: true,
  },
  publish: {
    about: "a dry run of publishing to JSR",
    steps: [["publish", "--dry-run", "--allow-dirty", "--no-check"]],
    isPlain: true,
  },
  examples: script("examples/run.ts", "the output of every example, on Deno and Bun"),
  fuzz: script("tests/robustness/fuzz/run.ts", "input from peers that crashes or hangs a node"),
  matrix: script(
    "tests/compatibility/distances/matrix.ts",
    "one suite over every distance and runtime",
  ),
  soak: script(
    "tests/robustness/soak/run.ts",
    "losses, duplicates and memory under load and faults",
  ),
  queue: script("tests/queue/check/run.ts", "a queue in real processes under faults"),
  leases: script("tests/queue/check/blocking.ts", "leases of jobs that block their event loop"),
  entities: script("tests/entity/check/run.ts", "entities in real processes under faults"),
  workflows: {
    about: "workflows in real processes under faults",
    steps: [["run", "-A", "tests/entity/check/run.ts", "--workflows"]],
  },
  deploy: script("tests/workflow/check/deploy.ts", "a rolling update under runs in long steps"),
  syncs: script("tests/sqlite/check/run.ts", "no answer leaves before SQLite's log is synced"),
  nats: script("tests/nats/run.ts", "buckets on three NATS servers that fail in turn"),
  postgres: script(
    "tests/postgres/run.ts",
    "PostgreSQL and PgBouncer: outages, roles, TLS, faults",
  ),
  networks: script("tests/e2e/networks/run.ts", "NAT, cuts and proxies; needs Linux and root"),
  operations: script(
    "tests/e2e/operations/run.ts",
    "OTLP, a real Prometheus, and a rolling update",
  ),
  python: script("tests/openai/python_requests.ts", "Python's openai package on every runtime"),
  "python-actors": script(
    "tests/python/run.ts",
    "ruff, mypy, the oldest and newest Python, pip, uv and a real model",
  ),
  browser: script("tests/e2e/browser/run.ts", "the client and the live page in Chromium"),
  agent: script("tests/e2e/agent/run.ts", "the agent example in Chromium, with MCP and Python"),
  research: script(
    "tests/e2e/agent/research.ts",
    "the research example on two nodes that are killed",
  ),
  cli: script("tests/cli/run.ts", "the command line as processes, in a pipe and in tmux"),
  models: script(
    "tests/e2e/models/run.ts",
    "real llama.cpp servers, and the chat example's model",
  ),
  codex: script("tests/e2e/codex/run.ts", "the real Codex CLI against a router"),
  sdks: script("tests/e2e/sdks/run.ts", "the SDKs for the OpenAI API against a router"),
  install: script("tests/e2e/install/run.ts", "every way to install the package, and every part"),
  released: script(
    "tests/compatibility/released/run.ts",
    "the tests of the releases, with the current code",
  ),
};

await runTool((args) => runNamed("check", CHECKS, args));
