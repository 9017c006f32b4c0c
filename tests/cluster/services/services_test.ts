/** Three services in three processes call each other by name, and one of them crashes. */

import assert from "node:assert/strict";
import { ChildProcess, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import * as pul from "../../../mod.ts";
import { eventually, runtime, test } from "../../harness.ts";
import type { Editor } from "./editor.ts";

/** Starts a service on a free port, and returns its process with its address. */
async function start(name: string, seed = "") {
  let addr = "";
  const child = new ChildProcess({
    command: await runtimeCommand(runtime),
    script: new URL(`./${name}.ts`, import.meta.url),
    args: [],
    env: { PULSING_ADDR: "127.0.0.1:0", PULSING_SEEDS: seed, PULSING_LOG: "error" },
    onLine: (line) => addr ||= line,
  });
  await eventually(() => addr !== "", { what: `the address of ${name}`, timeoutMs: 60_000 });
  return Object.assign(child, { addr });
}

test(
  "a service that is killed and started on another port answers the caller that resolves it",
  async () => {
    await using first = await start("editor");
    await using _critic = await start("critic", first.addr);
    await using writer = await start("writer", first.addr);
    await using _system = await pul.init({ seeds: [first.addr], logger: pul.silentLogger });
    const editor = await pul.resolve<typeof Editor>("editor", { timeoutMs: 60_000 });
    assert.equal(await editor.article("news"), `short news by ${writer.addr}`);

    writer.signal("SIGKILL");
    await writer.ended;
    // The editor may already know of the crash. If not, its first call fails.
    const answer = editor.article("sport").catch(() => editor.article("sport"));
    await using successor = await start("writer", first.addr);
    assert.equal(await answer, `short sport by ${successor.addr}`);
  },
  { tier: "slow", needs: ["POSIX signals"] },
);
