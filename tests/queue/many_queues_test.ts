/** A process has more queues on SQLite than descriptors. */

import { execFile } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { longTest, runtime, test } from "../harness.ts";
import { temporaryFolder } from "../tools/temporary_folder.ts";

const PROGRAM = fileURLToPath(new URL("./many_queues_program.ts", import.meta.url));

/** Runs the program with a limit of open files. Rejects with its output if it fails. */
async function run(limit: number, load: { queues: number; atOnce: number; nodes: number }) {
  await using folder = await temporaryFolder();
  const command = [process.execPath, "run", ...runtime === "deno" ? ["-A"] : [], PROGRAM];
  const args = [folder.path, JSON.stringify(load)];
  await promisify(execFile)("sh", [
    "-c",
    `ulimit -n ${limit}; exec "$@"`,
    "sh",
    ...command,
    ...args,
  ]);
}

test("a process with 200 descriptors writes and reads 16 queues on two nodes", async () => {
  await run(200, { queues: 16, atOnce: 16, nodes: 2 });
}, { needs: ["sh", "/proc"] });

for (const [atOnce, nodes] of [[1, 1], [2_000, 1], [2_000, 2]] as const) {
  longTest(
    `a process with 1 024 descriptors has 2 000 queues: ${atOnce} at once, on ${nodes} of its nodes`,
    () => run(1_024, { queues: 2_000, atOnce, nodes }),
    { needs: ["sh"], tier: "slow", timeoutMs: 900_000 },
  );
}
