/** The option `shutdownOnSignal`, in real processes. */

import assert from "node:assert/strict";
import process from "node:process";
import { ChildProcess, runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { eventually, runtime, test as testAnywhere } from "../harness.ts";

type Name = "SIGTERM" | "SIGINT";

const test: typeof testAnywhere = (name, fn) =>
  testAnywhere(name, fn, { needs: ["POSIX signals"] });

/** Starts the script, and sends it a signal when it has begun; `again` follows until it ends. */
async function run(doing: string, first: Name, again?: Name) {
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
  process.kill(child.pid, first);
  const repeat = setInterval(() => again !== undefined && child.signal(again), 300);
  return { lines, end: await child.ended.finally(() => clearInterval(repeat)) };
}

for (const [name, code] of [["SIGTERM", 143], ["SIGINT", 130]] as const) {
  test(`shutdownOnSignal: at ${name} a running call ends, then the process with code ${code}`, async () => {
    const { lines, end } = await run("call", name);
    assert.deepEqual([lines, end], [["begun", "answered"], `with code ${code}`]);
  });
}

test("shutdownOnSignal: a loop over a queue finishes its body, commits, and gets nothing more", async () => {
  const { lines, end } = await run("queue", "SIGTERM");
  assert.deepEqual(lines.slice(0, 3), ["begun", "committed 1", "loop ended"]);
  assert.equal(end, "with code 143");
});

test("shutdownOnSignal: a second signal ends the process at once, one at the same time does not", async () => {
  assert.equal((await run("hang", "SIGTERM", "SIGINT")).end, "with code 130");
  await eventually(async () => { // a busy machine may hold the script up between the two
    const { lines, end } = await run("call and echo", "SIGINT");
    assert.deepEqual([lines, end], [["begun", "answered"], "with code 130"]);
    return true;
  });
});

test("shutdownOnSignal: a node that looks for the others ends without an error", async () => {
  const { lines, end } = await run("join", "SIGTERM");
  assert.deepEqual([lines, end], [["begun"], "with code 143"]);
});

test("shutdownOnSignal: after the end of the system a signal does what it does without it", async () => {
  assert.equal((await run("nothing", "SIGTERM")).end, "by SIGTERM");
});
