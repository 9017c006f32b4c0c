/**
 * Nodes inside the actors of a real Ray cluster, where Ray is installed; and a race of many
 * processes at a fake head.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";
import {
  ChildProcess,
  type Runtime,
  runtimeCommand,
} from "../../../lib/testing/processes/child_process.ts";
import { FakeGcs } from "../../bootstrap/fake_gcs.ts";
import { runtime, test } from "../../harness.ts";
import { OUTER_HOST } from "../../tools/network_namespace.ts";
import { repetitions } from "../../tools/test_length.ts";
import { isolatedRay, pythonTest } from "../../bootstrap/python.ts";

interface Ready {
  readonly nodeId: string;
  readonly readyMs: number;
}

interface Met {
  readonly runtimes: readonly string[];
}

/** What `ray_driver.py` prints. */
interface Report {
  readonly ready: readonly Ready[];
  readonly met: readonly Met[];
  readonly seeds: readonly string[];
  /** Members that are written down beside the seed before it is killed. */
  readonly deputies: number;
  readonly late: readonly [Ready, Met];
  readonly successor: string;
}

const DRIVER = fileURLToPath(new URL("./ray_driver.py", import.meta.url));
const SCRIPT = new URL("./ray_node_script.ts", import.meta.url);
const RACE = new URL("./ray_race_script.ts", import.meta.url);
const RUNTIMES: readonly Runtime[] = ["deno", "bun"];
const PULSING_PASSPHRASE = "one that Ray was started with";
/** Ray starts a Python for each actor: this takes time on few cores. */
const TIMEOUT_MS = 420_000;

/** Their processes run on both runtimes, whichever one the test runs on. */
const once = runtime === "deno" ? test : () => {};
const onceWithRay = runtime === "deno" ? pythonTest : () => {};

async function drive(
  python: string,
  size: number,
  variables: Readonly<Record<string, string>> = {},
): Promise<Report> {
  const commands = await Promise.all(RUNTIMES.map((runtime) => runtimeCommand(runtime)));
  const lines = commands.map(({ command, args }) => [command, ...args]);
  const args = [DRIVER, fileURLToPath(SCRIPT), String(size), JSON.stringify(lines), OUTER_HOST];
  const output = await runPython(python, args, { PULSING_PASSPHRASE, ...variables });
  return JSON.parse(output.trim().split("\n").at(-1) ?? "");
}

/** What a program prints, once it has ended well. */
function runPython(
  python: string,
  args: readonly string[],
  variables: Readonly<Record<string, string>>,
): Promise<string> {
  const options = { env: { ...process.env, ...variables }, timeout: TIMEOUT_MS };
  return new Promise((resolve, reject) => {
    execFile(...isolatedRay([python, ...args]), options, (error, stdout, stderr) => {
      if (error === null) resolve(stdout);
      else reject(new Error(`${args[0]} failed: ${stderr}`, { cause: error }));
    });
  });
}

onceWithRay(
  "ray",
  "six actors of Ray on Deno and Bun elect one seed, and outlive it",
  async (python) => {
    const { ready, met, seeds, deputies, late, successor } = await drive(python, 6);
    assert.equal(new Set(ready.map(({ nodeId }) => nodeId)).size, 6);
    assert.deepEqual([seeds.length, deputies], [1, 5]);
    const half = (runtime: string) => Array(3).fill(runtime);
    for (const { runtimes } of met) assert.deepEqual(runtimes, [...half("bun"), ...half("deno")]);
    const [{ nodeId }, { runtimes }] = late;
    assert.equal(runtimes.length, 6, "the five that are left, and itself");
    const left = [nodeId, ...ready.map((node) => node.nodeId)].filter((id) => id !== seeds[0]);
    assert.ok(left.includes(successor), `${successor} is none of ${left}`);
  },
  { tier: "timed", timeoutMs: TIMEOUT_MS }, // all six must be ready within 30 s
);

onceWithRay(
  "ray",
  "a Ray cluster that wants a token lets nodes of its actors in",
  async (python) => {
    const token = "a".repeat(32);
    const variables = { RAY_AUTH_MODE: "token", RAY_AUTH_TOKEN: token };
    const { ready, met, seeds } = await drive(python, 2, variables);
    assert.equal(ready.length, 2);
    assert.equal(seeds.length, 1);
    for (const { runtimes } of met) assert.deepEqual(runtimes, ["bun", "deno"]);
  },
  { timeoutMs: TIMEOUT_MS },
);

onceWithRay("ray", "without a passphrase, nodes in Ray say what to set", async (python) => {
  await assert.rejects(drive(python, 2, { PULSING_PASSPHRASE: "" }), /PULSING_PASSPHRASE/);
}, { timeoutMs: TIMEOUT_MS });

onceWithRay("ray", "the example prints what it says", async (python) => {
  const folder = await mkdtemp(join(tmpdir(), "bin-"));
  try {
    for (const name of RUNTIMES) {
      await symlink((await runtimeCommand(name)).command, join(folder, name));
    }
    const example = (name: string) => new URL(`../../../examples/ray/${name}`, import.meta.url);
    const variables = { PATH: `${folder}${delimiter}${process.env.PATH}` };
    const output = await runPython(python, [fileURLToPath(example("main.py"))], variables);
    assert.equal(output, await readFile(example("expected.txt"), "utf8"));
  } finally {
    await rm(folder, { recursive: true });
  }
}, { timeoutMs: TIMEOUT_MS });

once("processes that race agree on exactly one seed, round after round", async () => {
  const size = repetitions({ short: 8, long: 20 });
  const rounds = repetitions({ short: 2, long: 50 });
  await using head = await FakeGcs.start();
  await using processes = new AsyncDisposableStack();
  const lines: string[] = [];
  const complaints: string[] = [];
  const ends: Promise<string>[] = [];
  for (let index = 0; index < size; index++) {
    const child = new ChildProcess({
      command: await runtimeCommand(RUNTIMES[index % 2] ?? "deno"),
      script: RACE,
      args: [index, size, rounds].map(String),
      env: { RAY_ADDRESS: head.address },
      onLine: (line, stream) => stream === "stdout" ? lines.push(line) : complaints.push(line),
    });
    processes.use(child);
    ends.push(child.ended);
  }
  assert.deepEqual(await Promise.all(ends), Array(size).fill("with code 0"), complaints.join("\n"));
  const answers = new Set(lines);
  assert.equal(lines.length, size * (rounds + 1));
  assert.equal(answers.size, rounds + 1, [...answers].join("\n"));
  for (const answer of answers) assert.match(answer, /^\d+ [\da-f]{32}$/);
}, { timeoutMs: TIMEOUT_MS });
