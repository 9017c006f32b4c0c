import assert from "node:assert/strict";
import { runtime, test } from "../harness.ts";
import { startScript } from "../tools/other_runtime.ts";

test("no other work runs within the first checksum of a process", async () => {
  const script = new URL("./first_checksum_script.ts", import.meta.url);
  await using child = await startScript(runtime, script);
  assert.match(child.line, /false/);
});
