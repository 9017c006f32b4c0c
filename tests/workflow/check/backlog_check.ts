/**
 * Backlogs that are larger than the heap of their node. Each case has a process of its own.
 *
 * Deno dies if it exceeds the heap. Bun has no such limit, so both also measure their live heap.
 * Select cases by a part of their names: `--long --only "10000 runs, sleeps, postgres, bun"`.
 *
 * The long form has 10 000 runs of 50 KB and 100 000 of 1 KB, under `total: 200` and a heap of
 * 384 MB, on both databases and runtimes. It also builds the 10 000 from events, retries, cancels
 * and other causes.
 */

import assert from "node:assert/strict";
import { ChildProcess, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { PostgresProcess, whyNoPostgres } from "../../postgres/server.ts";
import { group } from "../../tools/check_groups.ts";
import { collectInto } from "../../tools/other_runtime.ts";
import { temporaryFolder } from "../../tools/temporary_folder.ts";
import { isLong } from "../../tools/test_length.ts";
import type { Backlog } from "./backlog_node.ts";

interface Case extends Omit<Backlog, "storage"> {
  readonly heapMb: number;
  readonly backend: "sqlite" | "postgres";
  readonly runtime: "deno" | "bun";
}

const SHORT = { runs: 1_000, bytes: 200_000, total: 20, heapMb: 160 };
const LARGE = { runs: 10_000, bytes: 50_000, total: 200, heapMb: 384 };
const MANY = { ...LARGE, runs: 100_000, bytes: 1_000 };
const OTHER_CAUSES = [
  "events",
  "retries",
  "cancels",
  "pauses between attempts",
  "paused runs",
  "children",
  "limits per key",
  "timers of entities",
];

const check = group({ name: "backlog", timeoutMs: isLong ? 3_600_000 : 180_000 });

if (isLong) {
  addEverywhere(LARGE);
  for (const cause of OTHER_CAUSES) add({ ...LARGE, cause, backend: "sqlite", runtime: "deno" });
  addEverywhere(MANY);
} else add({ ...SHORT, cause: "sleeps", backend: "sqlite", runtime: "deno" });

function addEverywhere(size: typeof LARGE): void {
  for (const backend of ["sqlite", "postgres"] as const) {
    add({ ...size, cause: "sleeps", backend, runtime: "deno" });
    add({ ...size, cause: "sleeps", backend, runtime: "bun" });
  }
}

function add(one: Case): void {
  const { runs, cause, backend, runtime, heapMb } = one;
  const name = `${runs} runs, ${cause}, ${backend}, ${runtime}: all finish within ${heapMb} MB`;
  check(name, () => workOff(one), backend === "postgres" ? whyNoPostgres : undefined);
}

async function workOff({ backend, runtime, heapMb, ...backlog }: Case): Promise<string> {
  await using stack = new AsyncDisposableStack();
  const storage = backend === "sqlite"
    ? { backend, storagePath: stack.use(await temporaryFolder()).path }
    : { backend, backendOptions: { url: stack.use(await PostgresProcess.start()).url } };
  const { command, args } = await runtimeCommand(runtime);
  // V8 grows a small heap in small steps, each with a full collection. That only takes time.
  const v8Flags = `--v8-flags=--max-old-space-size=${heapMb},--heap-growing-percent=300`;
  const flags = runtime === "deno" ? [v8Flags] : [];
  const lines: string[] = [];
  await using node = new ChildProcess({
    command: { command, args: [...args, ...flags] },
    script: new URL("./backlog_node.ts", import.meta.url),
    args: [JSON.stringify({ ...backlog, storage })],
    onLine: collectInto(lines),
  });
  assert.equal(await node.ended, "with code 0", lines.join("\n"));
  const { finished, peakMb } = JSON.parse(lines.at(-1)!);
  assert.equal(finished, backlog.runs);
  assert.ok(peakMb < heapMb, `the live heap has reached ${peakMb} MB`);
  return `the live heap was at most ${peakMb} MB`;
}
