/** A process has more queues on SQLite than descriptors. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { longTest, runtime, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

/** Runs a program with a limit of open files, and returns its output. Rejects if it fails. */
async function run(limit: number, program: string, denoFlags: string[], ...args: string[]) {
  await using folder = await temporaryFolder();
  const path = fileURLToPath(new URL(program, import.meta.url));
  const command = [process.execPath, "run", ...runtime === "deno" ? denoFlags : [], path];
  const shell = ["-c", `ulimit -n ${limit} && exec "$@"`, "sh"];
  const { stdout } = await promisify(execFile)("sh", [...shell, ...command, folder.path, ...args]);
  return stdout;
}

async function runLoad(limit: number, load: { queues: number; atOnce: number; nodes: number }) {
  await run(limit, "./many_queues_program.ts", ["-A"], JSON.stringify(load));
}

// Promise in reference/queues.md: Buckets in use stay open
test(
  "a process with 200 descriptors writes and reads 16 queues on two nodes, and keeps some for connections",
  async () => {
    await runLoad(200, { queues: 16, atOnce: 16, nodes: 2 });
  },
  { needs: ["sh", "/proc"] },
);

test(
  "buckets stay open while there are descriptors, even if the limit cannot be read",
  async () => {
    const flags = ["--allow-read", "--allow-write", "--allow-env"]; // these do not cover "/proc"
    const openUnder = async (limit: number) =>
      Number(await run(limit, "./open_buckets_program.ts", flags));
    assert.deepEqual([await openUnder(1_024), await openUnder(2_048)], [85, 100]);
  },
  { needs: ["sh"] },
);

longTest(
  "a process with 1 024 descriptors has 2 000 queues: one at a time",
  () => runLoad(1_024, { queues: 2_000, atOnce: 1, nodes: 1 }),
  { needs: ["sh"], tier: "slow", timeoutMs: 900_000 },
);

// The last of these calls must still end within the default timeout.
for (const nodes of [1, 2]) {
  longTest(
    `a process with 1 024 descriptors has 2 000 queues: all at once, on ${nodes} of its nodes`,
    () => runLoad(1_024, { queues: 2_000, atOnce: 2_000, nodes }),
    { needs: ["sh"], tier: "timed", timeoutMs: 900_000 },
  );
}

const BACKUP = "../backup/many_queues_program.ts";

test("a backup of more queues than descriptors is of one moment, and restores", async () => {
  await run(160, BACKUP, ["-A"], "40");
}, { needs: ["sh", "/proc"], tier: "slow" });

test("a backup of more queues than descriptors needs only the permissions of SQLite", async () => {
  await run(1_024, BACKUP, ["--allow-read", "--allow-write", "--allow-env=PULSING_*"], "90");
}, { needs: ["sh"], tier: "slow" });

longTest(
  "a process with 1 024 descriptors backs up and restores 2 000 queues",
  async () => void await run(1_024, BACKUP, ["-A"], "2000"),
  { needs: ["sh"], tier: "slow", timeoutMs: 900_000 },
);
