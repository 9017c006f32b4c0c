/** The real torchrun, with ranks on Deno and Bun. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { runtime } from "../../harness.ts";
import { pythonTest } from "../../bootstrap/python.ts";
import { freePort } from "../../transports/loopback.ts";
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

/** Runs torchrun to its end; every other rank is on Bun. */
async function torchrun(python: string, agent: Agent): Promise<{ code: number; output: string }> {
  const { options, args = [], variables = {} } = agent;
  const [deno, bun] = [await runtimeCommand("deno"), await runtimeCommand("bun")]
    .map(({ command, args }) => `exec ${shellLine([command, ...args, SCRIPT])} "$@"`);
  const choice = `if [ $((RANK % 2)) = 0 ]; then ${deno}; else ${bun}; fi`;
  const command = ["-m", "torch.distributed.run", ...options, "--no-python", "sh", "-c", choice];
  const child = spawn(python, [...command, "rank", ...args], {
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

function assertAllCalled(runs: readonly { code: number; output: string }[]): void {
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

onceWithTorch("torch", "ranks of two agents of torchrun call each other", async (python) => {
  const port = await freePort();
  const options = ["--nnodes=2", "--master-addr=127.0.0.1", `--master-port=${port}`];
  assertAllCalled(
    await Promise.all([2, 1].map((ranks, node) => {
      const own = [`--node-rank=${node}`, `--nproc-per-node=${ranks}`];
      return torchrun(python, { options: [...options, ...own] });
    })),
  );
});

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
