import assert from "node:assert/strict";
import { ChildProcess, runtimeCommand } from "../../lib/testing/processes/child_process.ts";
import { mixedTest, test } from "../harness.ts";
import { checkOfficialClient } from "./official_client.ts";

test("openai: the official client works, also while workers restart and die", async () => {
  await checkOfficialClient();
});

mixedTest("openai: the official client, the router and the workers run on Node", async () => {
  const lines: string[] = [];
  await using child = new ChildProcess({
    command: await runtimeCommand("node"),
    script: new URL("./official_client.ts", import.meta.url),
    onLine: (line) => void lines.push(line),
  });
  assert.equal(await child.ended, "with code 0", lines.join("\n"));
  assert.ok(lines.includes("ok node: a worker killed in mid-stream throws an error"));
});
