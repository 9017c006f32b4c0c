/** A string that an actor keeps does not hold the message in which it came. */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { ownRuntime, runtimeCommand } from "../../../lib/testing/processes/child_process.ts";
import { test } from "../../harness.ts";
import { repetitions } from "../../tools/test_length.ts";

const CHATS = repetitions({ short: 20_000, long: 100_000 });
const TIME_MS = 120_000;

test("an actor that keeps one id of each chat grows by less than 1.2 KB for each", async () => {
  const { command, args } = await runtimeCommand(ownRuntime);
  const script = fileURLToPath(new URL("./kept_strings_script.ts", import.meta.url));
  const all = [...args, script, `${CHATS}`];
  const { stdout } = await promisify(execFile)(command, all, { timeout: TIME_MS });
  const bytes = Number(stdout) / CHATS;
  // The lower bound is the id itself, and shows that the strings are measured.
  assert.ok(bytes > 36 && bytes < 1_200, `${bytes} bytes for each chat`);
}, { tier: "slow", timeoutMs: TIME_MS + 10_000 });
