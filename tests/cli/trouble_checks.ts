/** Whether the command names each trouble of `troubled_cluster.ts`, in 100 columns of text. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type Runtime, runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { eventually } from "../harness.ts";
import { inThisProcess } from "./running_command.ts";

const PATIENCE = { timeoutMs: 180_000 };

/** What is to be found, the command, and what it must print. */
const TROUBLES: readonly (readonly [string, string, RegExp])[] = [
  ["the hot actor", "top -n 1", /^ACTOR .*\ncurrency .* convert\b/m],
  ["the blocked loop", "top -n 1", /was blocked by returns\.summary for /],
  ["the blocked loop", "status", /^Blocked loop: returns\.summary on /m],
  ["the hot actor", "status", /^Hot actor: currency\.convert on /m],
  ["the failing jobs", "status", /^Failed jobs: queue labels\n.*no postcode/m],
  ["the blocked loop", "log", /event loop was blocked.* actor=actors\/returns method=summary/],
  ["the busy actor", "actors --sort busy", /^ACTOR .*\nreturns .* summary\b/],
  ["the leaking stream", "calls", /stream +ratings +changes +([3-9]|\d\d+) /],
  ["the leaking stream", "actors --sort streams", /^ACTOR .*\nratings /],
  ["the failing jobs", "log", /a job has failed.* queue=labels .*no postcode/],
  ["the dead node", "status", /died 1\dm ago.*actors\/wishlists/],
  ["the dead node", "log", /member is dead .*lost=.*actors\/wishlists/],
  ["the stuck workflow", "calls", /step +workflow-fulfil\S+ +hold +1 +actors\/stock/],
];

export async function checkTroubles(runtime: Runtime): Promise<void> {
  const { command, args } = await runtimeCommand(runtime);
  const program = fileURLToPath(new URL("./troubled_cluster.ts", import.meta.url));
  const child = spawn(command, [...args, program, "0"], { stdio: ["ignore", "pipe", "inherit"] });
  const closed = once(child, "close");
  try {
    let printed = "";
    child.stdout.setEncoding("utf8").on("data", (text) => printed += text);
    await eventually(() => printed.endsWith("\n") || child.exitCode !== null, PATIENCE);
    const pulsing = inThisProcess(
      { PULSING_SEEDS: JSON.parse(printed).seed, NO_COLOR: "1" },
      undefined,
      100,
    );
    for (const [trouble, line, expected] of TROUBLES) {
      await eventually(async () => {
        await delay(200); // each try makes a visitor
        const running = pulsing(line);
        await running.code;
        assert.match(running.stdout, expected, `${line} has to name ${trouble}: ${running.stdout}`);
        return true;
      }, PATIENCE);
    }
  } finally {
    child.kill("SIGKILL");
    await closed;
  }
}
