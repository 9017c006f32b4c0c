/** The option `shutdownOnSignal`, in real processes. */

import assert from "node:assert/strict";
import process from "node:process";
import { ChildProcess, runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { eventually, runtime, test } from "../harness.ts";

type Name = "SIGTERM" | "SIGINT";

/** Starts the script, and sends signals to it when it has begun. */
async function run(doing: string, signals: readonly Name[], pauseMs = 300) {
  const lines: string[] = [];
  await using child = new ChildProcess({
    command: await runtimeCommand(runtime),
    script: new URL("./signal_script.ts", import.meta.url),
    args: [doing],
    onLine: (line) => lines.push(line),
  });
  await eventually(() => lines.includes("begun"), {
    what: `"begun" in ${lines}`,
    timeoutMs: 60_000,
  });
  for (const name of signals) {
    process.kill(child.pid, name);
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
  return { lines, end: await child.ended };
}

for (const [name, code] of [["SIGTERM", 143], ["SIGINT", 130]] as const) {
  test(`shutdownOnSignal: at ${name} a running call ends, then the process with code ${code}`, async () => {
    const { lines, end } = await run("call", [name]);
    assert.deepEqual([lines, end], [["begun", "answered"], `with code ${code}`]);
  });
}

test("shutdownOnSignal: a loop over a queue finishes its body, commits, and gets nothing more", async () => {
  const { lines, end } = await run("queue", ["SIGTERM"]);
  assert.deepEqual(lines.slice(0, 3), ["begun", "committed 1", "loop ended"]);
  assert.equal(end, "with code 143");
});

test("shutdownOnSignal: a second signal ends the process at once, one at the same time does not", async () => {
  const beganAt = performance.now();
  assert.equal((await run("hang", ["SIGTERM", "SIGINT"])).end, "with code 130");
  assert.ok(performance.now() - beganAt < 15_000);
  const { lines, end } = await run("call", ["SIGINT", "SIGINT"], 0);
  assert.deepEqual([lines, end], [["begun", "answered"], "with code 130"]);
});

test("shutdownOnSignal: a node that looks for the others ends without an error", async () => {
  const { lines, end } = await run("join", ["SIGTERM"]);
  assert.deepEqual([lines, end], [["begun"], "with code 143"]);
});

test("shutdownOnSignal: after the end of the system a signal does what it does without it", async () => {
  assert.equal((await run("nothing", ["SIGTERM"])).end, "by SIGTERM");
});
