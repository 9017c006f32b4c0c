/** The real torchrun, with ranks on Deno and Bun. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { runtime, skip } from "../../harness.ts";
import { pythonTest } from "../../bootstrap/python.ts";
import { freePort } from "../../transports/loopback.ts";
import { canIsolate, isolated, OUTER_HOST } from "../../tools/network_namespace.ts";
import { shellLine } from "../../tools/shell_line.ts";

const SCRIPT = fileURLToPath(new URL("../../bootstrap/torchrun_script.ts", import.meta.url));
const ANSWERS = "called 0:deno 1:bun 2:deno";

/** The ranks run on both runtimes, whichever one the test runs on. */
const onceWithTorch = runtime === "deno" ? pythonTest : () => {};

interface Agent {
  /** Options of torchrun itself. */
  readonly options: readonly string[];
  /** Arguments of each rank. */
  readonly args?: readonly string[];
  readonly variables?: Readonly<Record<string, string>>;
}

type Run = { code: number; output: string };

/** The command of an agent; every other rank is on Bun. */
async function commandOf(python: string, { options, args = [] }: Agent): Promise<string[]> {
  const [deno, bun] = [await runtimeCommand("deno"), await runtimeCommand("bun")]
    .map(({ command, args }) => `exec ${shellLine([command, ...args, SCRIPT])} "$@"`);
  const choice = `if [ $((RANK % 2)) = 0 ]; then ${deno}; else ${bun}; fi`;
  const command = ["-m", "torch.distributed.run", ...options, "--no-python", "sh", "-c", choice];
  return [python, ...command, "rank", ...args];
}

async function torchrun(python: string, agent: Agent): Promise<Run> {
  const [program = "", ...args] = await commandOf(python, agent);
  return await runToEnd([program, args], agent.variables);
}

/** Runs two agents. Their ranks listen on all interfaces, so they get a network namespace. */
async function twoAgents(python: string, PULSING_PASSPHRASE: string): Promise<Run> {
  const common = ["--nnodes=2", `--master-addr=${OUTER_HOST}`, "--master-port=29500"];
  const [first, second] = await Promise.all([2, 1].map(async (ranks, node) => {
    const options = [...common, `--node-rank=${node}`, `--nproc-per-node=${ranks}`];
    return shellLine(await commandOf(python, { options }));
  }));
  const both = `${first} & ${second}; code=$?; wait $! && exit $code`;
  return await runToEnd(isolated(["sh", "-c", both]), { PULSING_PASSPHRASE });
}

async function runToEnd(line: [string, string[]], variables: Agent["variables"]): Promise<Run> {
  const child = spawn(...line, {
    stdio: ["ignore", "pipe", "pipe"],
    env: { ...process.env, ...variables },
  });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.setEncoding("utf8").on("data", (text: string) => output += text);
  }
  const code = await new Promise<number>((resolve) =>
    child.on("close", (code) => resolve(code ?? -1))
  );
  return { code, output };
}

function assertAllCalled(runs: readonly Run[]): void {
  const output = runs.map((run) => run.output).join("\n");
  assert.deepEqual(runs.map(({ code }) => code), runs.map(() => 0), output);
  assert.equal(output.split("\n").filter((line) => line === ANSWERS).length, 3, output);
}

onceWithTorch(
  "torch",
  "three ranks of torchrun on Deno and Bun call each other",
  async (python) => {
    assertAllCalled([await torchrun(python, { options: ["--nproc-per-node=3"] })]);
  },
);

onceWithTorch("torch", "a group that torchrun starts again finds itself", async (python) => {
  const options = ["--nproc-per-node=3", "--max-restarts=1"];
  const run = await torchrun(python, { options, args: ["--fail-first"] });
  assert.match(run.output, /exitcode: 7/);
  assertAllCalled([run]);
});

if (canIsolate()) {
  onceWithTorch("torch", "ranks of two agents of torchrun call each other", async (python) => {
    assertAllCalled([await twoAgents(python, "one that all ranks were started with")]);
  });

  onceWithTorch("torch", "without a passphrase, two agents say what to set", async (python) => {
    const { code, output } = await twoAgents(python, "");
    assert.notEqual(code, 0);
    assert.match(output, /PULSING_PASSPHRASE/);
  });
} else skip("two agents of torchrun", "they need a network namespace: Linux, unshare and ip");

onceWithTorch(
  "torch",
  "ranks of a torchrun that keeps no store call each other",
  async (python) => {
    const options = ["--rdzv-backend=c10d", `--rdzv-endpoint=127.0.0.1:${await freePort()}`];
    const variables = { TORCH_DISABLE_SHARE_RDZV_TCP_STORE: "1" };
    assertAllCalled([
      await torchrun(python, { options: [...options, "--nproc-per-node=3"], variables }),
    ]);
  },
);
